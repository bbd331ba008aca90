//go:build (linux || darwin) && (amd64 || arm64)

package main

import (
	"fmt"
	"runtime"

	"github.com/ebitengine/purego"

	"github.com/mcpraft/mcpraft/internal/rootkey"
)

// functionList is CK_FUNCTION_LIST: a version, then the functions in the order of the standard.
type functionList struct {
	_         [2]byte
	functions [68]uintptr
}

// load loads a library and initialises it. The goroutine stays on its thread, as some libraries expect.
func load(path string) (*module, error) {
	runtime.LockOSThread()
	wrong := func(err any) error {
		return refusal{fmt.Sprintf("%s cannot be loaded as a PKCS#11 module: %v", path, err), "name the vendor's library, such as /usr/lib/softhsm/libsofthsm2.so", rootkey.RetryNo}
	}
	library, err := purego.Dlopen(path, purego.RTLD_NOW|purego.RTLD_LOCAL)
	if err != nil {
		return nil, wrong(err)
	}
	symbol, err := purego.Dlsym(library, "C_GetFunctionList")
	if err != nil {
		return nil, wrong(err)
	}
	var getFunctionList func(**functionList) code
	purego.RegisterFunc(&getFunctionList, symbol)
	var list *functionList
	if c := getFunctionList(&list); c != ok || list == nil {
		return nil, wrong(c)
	}
	m := new(module)
	for place, function := range m.places() {
		purego.RegisterFunc(function, list.functions[place])
	}
	return m, m.initialize(nil).of("C_Initialize")
}
