package condition

import (
	"strings"
	"testing"
)

func TestSharedArgumentsChangeNoOutcome(t *testing.T) {
	var shared Decoded
	for _, c := range readings {
		r := Request{Args: []byte(c.args), Tool: []byte(pushTool), Decoded: &shared}
		outcome(c.when, Request{Args: r.Args, Decoded: &shared}) // without a schema
		outcome("size(args) > 0", r)
		for range 2 {
			if got := outcome(c.when, r); got != c.want {
				t.Errorf("%s with %s: got %s, want %s", c.when, c.args, got, c.want)
			}
		}
	}
}

func TestSharedArgumentsCountAgainstTheLimitOfEachCondition(t *testing.T) {
	list := "[" + strings.Repeat("1,", maxValues/2) + "1]"
	r := Request{Args: []byte(`{"a":` + list + `,"b":` + list + `}`), Decoded: new(Decoded)}
	for _, c := range [][2]string{{"size(args.a) > 0", "true"}, {"size(args.b) > 0", "true"}, {"size(args.a) == size(args.b)", "more than"}} {
		if got := outcome(c[0], r); !strings.Contains(got, c[1]) {
			t.Errorf("%s: got %s, want %s", c[0], got, c[1])
		}
	}
	if retained := r.Decoded.current.values; retained > maxValues {
		t.Errorf("%d values are retained", retained)
	}
}
