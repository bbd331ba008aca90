version: 1
auth: {key_file: /etc/mcpraft/keys}
encryption: {mode: encrypt}
keys:
  hsm: true
  root:
    beside: {file: /var/lib/mcpraft/keys}
    both: {vault: {key: a}, program: {key: a}}
    kms: {vault: {address: "http://vault.example.org", key: mcpraft}}
    script: {program: {command: [wrap]}}
    token: {pkcs11: {module: /lib/p11.so, token: t, key: k, pin_file: /etc/pin}}
    twin: {pkcs11: {module: /lib/other.so, token: t, key: k, pin_file: /etc/pin}}
