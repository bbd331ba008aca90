// Package services tests real nodes with Redis, Prometheus and an S3 server. make services installs
// them and runs it.
package services
