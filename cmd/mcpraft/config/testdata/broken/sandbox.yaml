node: {name: n1}
upstreams:
  sandbox: {default: on, protect: [secrets, /]}
  commands:
    a: {command: a, sandbox: {read: [/srv]}}
    b: {command: b, sandbox: {level: strict, read: [/], write: [/srv/../etc, out]}}
    c: {command: c, sandbox: {level: strict, network: [any, "https://api.example/v1"]}}
    d: {command: d, sandbox: {level: strict, network: api.example}}
    e: {packages: ["*", "npm:a@1.0.0"], command: npx}
    f: {packages: ["npm:*"], sandbox: {level: shield, network: any}}
    g: {packages: ["npm:*"], sandbox: {network_mode: observe, ports: [80, postgres]}}
    h: {packages: ["pypi:*"], sandbox: {ports: [5432, 7441]}}
    i: {command: i, sandbox: {ports: [5432]}}
