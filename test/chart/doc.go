// Package chart proves the Helm chart in packaging/helm/mcpraft. It is a module of its own, so that
// mcpraft does not depend on Helm and Kubernetes.
//
// Its tests render the chart with Helm's engine and decode every object strictly; hold
// packaging/kubernetes.yaml and the chart's copies of samples equal to their sources (-rewrite writes
// them); and, as root on Linux, run real nodes from what was rendered.
package chart
