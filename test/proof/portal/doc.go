// Package portal tests the portal with Chromium, and the Registry API with VS Code. make portal-proof
// runs it.
package portal
