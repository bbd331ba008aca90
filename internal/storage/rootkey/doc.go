// Package rootkey accesses root keys that are stored outside this process. A [Program] exchanges
// one JSON request and response with an external program (docs/format/root-program.md), which is
// how PKCS#11 tokens and cloud KMSs are supported. [Vault] uses Vault's Transit engine. Both
// implement seal.Wrapper. A [Set] holds all root keys of a node under their configured names.
//
// # Guarantees
//
//   - A request ends at the deadline of its context, or one second after the context is canceled.
//   - No more than [MaxAnswer] bytes of a response are read.
//   - An error has kind Unavailable if a retry may succeed. Errors never contain the data that was
//     sent.
//   - If a program reports wrong credentials, this process never starts it again, because tokens
//     lock after a few wrong PINs.
//
// The package does not read configuration files and does not depend on what the keys protect.
package rootkey
