// Package keyring manages the keys that the cluster uses to sign and seal data.
//
// [KeyRing] computes and verifies MACs, which protect IDs that clients send back, and seals small
// secrets for the replicated state. It also hashes API tokens and signs identity assertions. Its keys
// are stored in one record, sealed under root keys that are never replicated (docs/format/key-ring.md).
//
// [Rotation] is the leader task that creates the first keys and rotates them on schedule. A new key
// is distributed to the nodes before it is used, and the old key still verifies during a grace period.
package keyring
