// Package e2e tests what needs real processes: signals, disks, stdio servers, sandboxes and upgrades. It
// needs the Git history, SoftHSM2 and Landlock. make e2e runs it.
package e2e
