auth:
  public_url: http://mcp.example.org
  sign_in:
    issuers: [google, github, corp, missing]
    redirect_uris: ["https://*.example.org/callback", "http://chat.example.org/callback"]
  issuers:
    google:
      issuer: https://accounts.google.com
      login: {client_id: gateway}
    github:
      issuer: https://github.com
      login: {client_id: gateway}
    corp:
      issuer: https://idp.example.org
      audience: [https://mcp.example.org]
      jwks_url: https://idp.example.org/keys
