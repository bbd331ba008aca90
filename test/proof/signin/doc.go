// Package signin tests logins and sign-ins with third-party providers and clients. make sign-in runs
// it.
package signin
