// Package observe has the dashboard of docs/samples as a table of questions. A test
// holds grafana.json to it; test/e2e/services asks a real Prometheus, which scrapes three nodes,
// every query.
package observe
