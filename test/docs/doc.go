// Package docs tests the documentation. It checks links, sizes and the manual's structure, and generates the
// metrics reference. Run the tests with -rewrite to update the reference.
package docs
