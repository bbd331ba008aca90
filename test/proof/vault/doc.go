// Package vault tests a root key in Vault. make keys runs it.
package vault
