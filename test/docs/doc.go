// Package docs tests the documentation. It checks links and sizes, and generates the metrics reference.
// Run the tests with -rewrite to update the reference.
package docs
