// Package dist tries a release as people get it: by go install, as a package on Debian machines that run systemd,
// and as an image. It is made from the commit that is checked out. `make dist-check` runs this, as root; without
// DIST_CHECK in the environment nothing is run.
package dist
