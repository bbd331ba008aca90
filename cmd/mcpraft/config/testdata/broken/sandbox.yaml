node: {name: n1}
upstreams:
  sandbox: {default: on, protect: [secrets, /]}
  commands:
    a: {command: a, sandbox: {read: [/srv]}}
    b: {command: b, sandbox: {level: strict, read: [/], write: [/srv/../etc, out]}}
    c: {command: c, sandbox: {level: strict, network: [any, "https://api.example/v1"]}}
    d: {command: d, sandbox: {level: strict, network: api.example}}
