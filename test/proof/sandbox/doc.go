// Package sandbox runs published stdio servers at each sandbox level. make sandbox-servers runs it.
package sandbox
