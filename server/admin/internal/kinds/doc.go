// Package kinds serves the admin operations on every kind in record.Kinds, and describes the
// schemas of all documents. Start with [Handlers.Routes].
package kinds
