# Stopped for a repair, with certificates of an issuer that was there before.
certManager: {enabled: true, issuerRef: {name: corp, kind: ClusterIssuer}}
repair: {stop: true, pod: 2, args: [offline, status]}
