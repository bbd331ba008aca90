// Command mcpraft-pkcs11 lets mcpraft use an AES key in a PKCS#11 token as a root key. A node runs
// it for each request (docs/format/root-program.md). An operator runs it once to generate the key.
//
// It is a separate program because it loads the vendor's library. This keeps mcpraft statically
// linked and isolates it from crashes in that library. It is built without cgo.
package main

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"

	"github.com/mcpraft/mcpraft/internal/storage/rootkey"
	"github.com/mcpraft/mcpraft/internal/text/savedfile"
)

const usage = `mcpraft-pkcs11 lets mcpraft use an AES key in a PKCS#11 token as a root key.

Create a key that cannot be extracted from the token:

  mcpraft-pkcs11 --module /usr/lib/softhsm/libsofthsm2.so --token mcpraft --pin-file /etc/mcpraft/pin --generate root

Without --generate, it handles one request from a node, as configured in keys.root.

`

const maxPINBytes = 1024

// options select the token.
type options struct {
	module, token, pinFile string
	unextractable          bool
}

func main() {
	var o options
	flag.StringVar(&o.module, "module", "", "PKCS#11 library `FILE` from the vendor")
	flag.StringVar(&o.token, "token", "", "`LABEL` of the token")
	flag.StringVar(&o.pinFile, "pin-file", "", "`FILE` with the user PIN")
	flag.BoolVar(&o.unextractable, "unextractable", false, "reject a key that can be extracted from the token")
	label := flag.String("generate", "", "create an AES-256 key with this `LABEL`")
	flag.Usage = func() { fmt.Fprint(os.Stderr, usage); flag.PrintDefaults() }
	flag.Parse()
	if o.module == "" || o.token == "" || o.pinFile == "" || flag.NArg() > 0 {
		flag.Usage()
		os.Exit(2)
	}
	if *label == "" {
		os.Exit(o.serve(os.Stdin, os.Stdout))
	}
	if err := o.with(func(s *session) error { return s.generate(*label) }); err != nil {
		a := errorResponse(err)
		fmt.Fprintf(os.Stderr, "error: %s\n  hint: %s\n", a.Error, a.Hint)
		os.Exit(1)
	}
	fmt.Printf("created non-extractable key %s in token %s\n", *label, o.token)
}

// serve handles one request and returns the exit code.
func (o options) serve(in io.Reader, out io.Writer) int {
	var q rootkey.Request
	answer, err := rootkey.Answer{}, json.NewDecoder(io.LimitReader(in, rootkey.MaxAnswer)).Decode(&q)
	if err != nil || q.Version != 1 || q.Op != rootkey.OpWrap && q.Op != rootkey.OpUnwrap {
		err = hintedError{"invalid request: must be a version 1 wrap or unwrap request", "install mcpraft and mcpraft-pkcs11 from the same release", rootkey.RetryNo}
	} else {
		err = o.with(func(s *session) (err error) { answer.Data, err = s.execute(q, o.unextractable); return err })
	}
	if err != nil {
		answer = errorResponse(err)
	}
	answer.Key = q.Key
	if json.NewEncoder(out).Encode(answer) != nil || err != nil {
		return 1
	}
	return 0
}

// with calls use in a logged-in session.
func (o options) with(use func(*session) error) error {
	pin, err := savedfile.Value(o.pinFile, maxPINBytes)
	if err != nil || pin == "" { // an empty PIN would waste a login attempt
		return hintedError{fmt.Sprintf("cannot read a PIN from %s", o.pinFile), "write the user PIN to the file, and make it readable by the user that runs the node", rootkey.RetryNo}
	}
	defer lockModule(o.module)()
	m, err := load(o.module)
	if err != nil {
		return err
	}
	defer m.close()
	s, err := m.login(o.token, pin)
	if err != nil {
		return err
	}
	return use(s)
}

// A hintedError is an error with the hint and retry advice to send to the node.
type hintedError struct{ message, hint, retry string }

func (r hintedError) Error() string { return r.message }

func errorResponse(err error) rootkey.Answer {
	if r, ok := errors.AsType[hintedError](err); ok {
		return rootkey.Answer{Error: r.message, Hint: r.hint, Retry: r.retry}
	}
	return rootkey.Answer{Error: err.Error(), Hint: "look up the error code in the vendor's manual, and check that the token is connected"}
}
