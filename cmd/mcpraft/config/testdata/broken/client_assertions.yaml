auth:
  issuers:
    both:
      issuer: https://both.example.org
      login: {client_id: gateway, client_secret_file: /etc/mcpraft/corp.secret, private_key_file: /etc/mcpraft/corp.pem}
    github:
      issuer: https://github.com
      login: {client_id: gateway, require: [acme], private_key_file: /etc/mcpraft/corp.pem}
    nameless:
      issuer: https://nameless.example.org
      audience: [gateway]
      jwks_url: https://nameless.example.org/keys
      login: {client_assertion_file: /var/run/token}
upstreams:
  client_assertions:
    anywhere: {file: /var/run/token}
    plain: {token_urls: ["http://id.example.org/token"]}
