// Package diagnose checks the health of a node or cluster for the doctor, status and debug
// commands. Call Node or Cluster for findings, and ClusterStatus for a summary.
package diagnose
