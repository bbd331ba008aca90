// Package openapi tests the converter with public API descriptions from npm. make openapi runs a small
// set. make openapi-proof runs all of them, and test/proof/openapi, which starts the programs in services.
package openapi
