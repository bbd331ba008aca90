package router

import (
	"fmt"
	"testing"
)

func TestDeclarationsAreLimitedInBytes(t *testing.T) {
	d := newDeclarations()
	for i := range 100 {
		d.of(fmt.Appendf(nil, `{"experimental":{"%16000d":{}}}`, i), eras{})
	}
	if n := len(d.known); n == 0 || n*16000 > maxDeclarationBytes {
		t.Errorf("%d declarations are cached", n)
	}
}
