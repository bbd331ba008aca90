// Package identity decides who a caller is.
//
// Start with auth for credentials, authserver for the gateway's own OAuth server, and keyring for the
// keys that sign and seal.
package identity
