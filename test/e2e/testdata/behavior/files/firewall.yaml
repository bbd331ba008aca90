default: allow
rules: [{action: deny, protocol: tcp, source: 192.0.2.1}]
