package fault

import (
	"slices"
	"testing"
)

func TestMessagesAreComposedFromFields(t *testing.T) {
	grant := InvalidObject("grant", []FieldError{
		{Path: "on[1]", Problem: "is missing", Reason: ReasonMissing},
		{Path: "also[0].on", Label: "part 1", Problem: "is long", Reason: ReasonTooLong, Limit: 7},
		{Path: "role", Problem: "is omitted"},
	}, 2)
	for _, test := range []struct {
		err     *Error
		message string
		fields  []FieldError
	}{
		{InvalidField("port", "must be %d", 1), "invalid port: must be 1", []FieldError{{Path: "port", Problem: "must be 1"}}},
		{InvalidValue("port", "%q: too high", "9"), `invalid port "9": too high`, []FieldError{{Path: "port", Problem: `"9": too high`}}},
		{At("holder", InvalidField("user", "bad")), "holder: invalid user: bad", []FieldError{{Path: "holder", Problem: "bad"}}},
		{Within("a[1]", At("a[1].b", New(NotFound, "gone"))), "a[1].b: gone", []FieldError{{Path: "a[1].b", Problem: "gone"}}},
		{Within("a[1]", At("a[10]", New(NotFound, "gone"))).WithoutLocation(), "a[10]: gone", []FieldError{{Path: "a[1].a[10]", Problem: "gone"}}},
		{
			Within("grants[0]", grant),
			"grants[0]: grant is not valid: on[1]: is missing; part 1: is long; and 1 more errors",
			[]FieldError{
				{Path: "grants[0].on[1]", Problem: "is missing", Reason: ReasonMissing},
				{Path: "grants[0].also[0].on", Problem: "is long", Reason: ReasonTooLong, Limit: 7},
			},
		},
	} {
		if test.err.Message != test.message || !slices.Equal(test.err.Fields(), test.fields) {
			t.Errorf("got %q with %+v, want %q with %+v", test.err.Message, test.err.Fields(), test.message, test.fields)
		}
	}
	if got := grant.Fields()[0].Path; got != "on[1]" {
		t.Errorf("Within has changed the path in its argument to %q", got)
	}
	if other := grant.WithDetail("revision", "3").OtherDetails(); len(other) != 1 {
		t.Errorf("the other details are %v", other)
	}
}
