//go:build !((linux || darwin) && (amd64 || arm64))

package main

import "github.com/mcpraft/mcpraft/internal/storage/rootkey"

func lockModule(string) (unlock func()) { return func() {} }

func load(string) (*module, error) {
	return nil, hintedError{"mcpraft-pkcs11 supports only Linux and macOS on amd64 and arm64", "access the token through an external program with keys.root.NAME.program", rootkey.RetryNo}
}
