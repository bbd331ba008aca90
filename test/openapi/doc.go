// Package openapi tests the converter with public API descriptions from npm. make openapi runs a small
// set. make openapi-proof runs all of them, and the tests with Prism and Gitea in test/proof/openapi.
package openapi
