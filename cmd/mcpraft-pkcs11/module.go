//go:build (linux || darwin) && (amd64 || arm64)

package main

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"syscall"
	"time"

	"github.com/ebitengine/purego"

	"github.com/mcpraft/mcpraft/internal/storage/rootkey"
)

// functionList is CK_FUNCTION_LIST: a version followed by the functions in the standard's order.
type functionList struct {
	_         [2]byte
	functions [68]uintptr
}

const (
	lockWait = 3 * time.Second // well below the 10 s that a node allows for a request
	lockPoll = 5 * time.Millisecond
)

// lockModule waits until no other mcpraft-pkcs11 process uses the library at path. SoftHSM rewrites
// a token's file at every login, and a concurrent process then finds no token. After lockWait the
// caller proceeds without the lock, so that a token that hangs does not disable the other tokens.
func lockModule(path string) (unlock func()) {
	f, err := os.Open(path)
	if err != nil {
		return func() {} // load finds the library by its name, or reports the error
	}
	for deadline := time.Now().Add(lockWait); time.Now().Before(deadline); time.Sleep(lockPoll) {
		if !errors.Is(syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB), syscall.EWOULDBLOCK) {
			break
		}
	}
	return func() { _ = f.Close() } // nothing was written
}

// load loads and initializes a library. It locks the goroutine to its thread, as some libraries
// require.
func load(path string) (*module, error) {
	runtime.LockOSThread()
	wrong := func(err any) error {
		return hintedError{fmt.Sprintf("cannot load %s as a PKCS#11 module: %v", path, err), "specify the vendor's library, such as /usr/lib/softhsm/libsofthsm2.so", rootkey.RetryNo}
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
	for place, function := range m.functionSlots() {
		purego.RegisterFunc(function, list.functions[place])
	}
	return m, m.initialize(nil).of("C_Initialize")
}
