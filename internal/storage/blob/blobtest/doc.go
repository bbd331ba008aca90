// Package blobtest provides test helpers for blob stores and the code that uses them. [Test] checks
// the blob.Store contract, and [Memory] is an in-memory Store with fault injection.
package blobtest
