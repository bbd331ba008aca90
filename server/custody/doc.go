// Package custody looks after the keys of a node while it runs. It gives the node a new data key when the
// cluster's key ring gets one, has its files brought to the mode and the key that they should have, probes
// its root keys, and tells what every node has and what each key opens.
//
// # What is guaranteed
//
//   - A root key that would not open at the next start is an alarm within an hour.
//   - Nothing that it tells holds a secret: heads of sealed things open only with a key that the caller has.
//
// # What it refuses to know
//
// How anything is sealed; the admin API beyond its types; configuration files.
package custody
