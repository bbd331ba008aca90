// Package seal encrypts and authenticates data that leaves the node: archive objects of any size,
// and small secrets in the replicated state. Start with [LoadRing]. Then use [Policy.NewWriter] and
// [Ring.NewReader] for objects, or [Ring.Seal] and [Ring.Open] for secrets.
//
// This is the only package that uses AEAD ciphers. It introduces no new cryptography: it applies
// the construction of age and Tink to the primitives of the standard library.
//
// # Keys
//
// A [Key] is 32 random bytes with an ID derived from them. A key file holds one or more keys, and a
// [Ring] holds the keys from a set of files. Objects are sealed for the latest key of each file, so
// losing one file does not lose data. Any key in the ring can be used for reading. A Key never
// encrypts data directly; a subkey is derived for each purpose and salt.
//
// A Ring may also contain the public half of a recovery [Kit], and a [Root]: a key in a hardware
// token or KMS that is used only to wrap and unwrap 32 bytes. Each request to a Root is limited to
// [RootTimeout].
//
// # Objects
//
// A [Writer] compresses data, splits it into chunks and seals each chunk. A [Reader] reverses this.
// Both use constant memory. Each object has a unique key, which the header stores wrapped for each
// recipient.
//
// The header's authenticator covers the header and the object's context, a string known to both
// writer and reader that identifies the object's kind, cluster and location. Each chunk is bound to
// the authenticator, its chunk number and whether it is the last chunk. A Reader therefore detects
// bit flips, truncation, reordered or repeated chunks, chunks from another object, substituted
// objects and trailing bytes. Data read before an error is verified only as a prefix of the object.
// A caller that needs the whole object must read until io.EOF.
//
// # Pieces
//
// A [PieceCipher] seals pages and log entries, which are read in any order. The caller binds each
// piece to its position through additional data.
//
// # Without a cipher
//
// The cipher [None] uses the same format, but authenticates the same fields with an unkeyed SHA-256
// checksum. It detects accidental corruption but not tampering.
//
// # FIPS 140
//
// AES-GCM generates random nonces inside the cryptographic module, as GODEBUG=fips140=only
// requires. The chunk order and the last chunk are therefore authenticated through additional data.
// ChaCha20-Poly1305 is not an approved cipher and returns an error in that mode.
package seal
