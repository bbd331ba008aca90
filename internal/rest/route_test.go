package rest

import (
	"strings"
	"testing"
)

func TestArgumentsCannotSelectAnotherOperation(t *testing.T) {
	o := operation(t, "GET /users/{name}", `{"name":{"in":"path","encoded_slashes":true}}`)
	o.OtherRoutes = []string{"/users/{}/salary", "/users/{}:ban"}
	tool, err := Compile(o)
	if err != nil {
		t.Fatal(err)
	}
	own := compile(t, "GET /users/me/{list}", `{"list":{"in":"path"}}`)
	Separate([]*Tool{tool, own, compile(t, "GET /users/me", `{}`), compile(t, "POST /users/new", `{}`), compile(t, "GET /users/{a}/{b}", `{"a":{"in":"path"},"b":{"in":"path"}}`)})
	for _, name := range []string{"me", "ME", "me.json", "me;v=1", "me ", "%6De", "bob/salary", `bob\\salary`, "bob%2Fsalary", "bob:ban", "a/b"} {
		if got := send(tool, `{"name":"`+name+`"}`); !strings.Contains(got, "another operation") {
			t.Errorf("%s: got %s", name, got)
		}
	}
	for _, name := range []string{"bob", "new", "meg", "salary", "a/b/c"} {
		if got := send(tool, `{"name":"`+name+`"}`); got != "/users/"+escape(name) {
			t.Errorf("%s: got %s", name, got)
		}
	}
	if got := send(own, `{"list":"keys"}`); got != "/users/me/keys" {
		t.Errorf("a more general route rejects the call: %s", got)
	}
}

func TestOnlyAnUnprotectedRouteIsStillReachable(t *testing.T) {
	get, export := operation(t, "GET /users/{id}", `{"id":{"in":"path"}}`), operation(t, "GET /users/export", `{}`)
	knowing := get
	knowing.OtherRoutes = []string{"/users/export"}
	for name, c := range map[string]struct {
		remaining []Operation
		want      int
	}{
		"unprotected":  {[]Operation{get}, 1},
		"other routes": {[]Operation{knowing}, 0},
		"renamed":      {[]Operation{get, export}, 0},
		"other method": {[]Operation{operation(t, "PUT /users/{id}", `{"id":{"in":"path"}}`)}, 0},
	} {
		if got := StillReachable(c.remaining, []Operation{export}); len(got) != c.want {
			t.Errorf("%s: got %q", name, got)
		}
	}
}
