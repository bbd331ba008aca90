// Package logintest prepares clusters with logins and sign-ins, and acts as their users in a browser.
// Call NewLoginCluster or StartSignInCluster first.
package logintest
