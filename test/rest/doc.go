// Package rest tests REST upstreams in combination with other features, on three real servers in
// virtual time.
package rest
