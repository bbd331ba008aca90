// Package keymanager implements the key manager of a running node. Create it with [New] and call
// [Manager.Run].
//
// The key manager creates a data key whenever the cluster's key ring gains a key, reseals the
// node's files to match the encryption mode and the current key, and probes the root keys. It also
// reports the keys of every node and the data that each key opens.
//
// # Guarantees
//
//   - A root key that would fail at the next start raises an alarm within an hour.
//   - Reports contain no secrets. The headers of sealed data that they include can be opened only
//     with a key that the caller already has.
//
// The package does not implement encryption or read configuration files, and it uses only the types
// of the admin API.
package keymanager
