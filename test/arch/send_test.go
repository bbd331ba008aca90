package arch

import (
	"go/ast"
	"go/token"
	"go/types"
	"slices"
	"strings"
	"testing"
)

// senders lists, for each method that leads to an upstream, every use in the router and the dispatcher.
var senders = map[string][]string{
	"(*door.Door).Send":          {"run"},
	"(*door.Door).Call":          {"Request", "listedTool", "setLogLevel"}, // the gateway's own requests
	"(*door.Door).Resume":        {"resumeStream"},
	"(*door.Door).ResumeTask":    {"continueFrom"},
	"(*door.Door).admitAndFetch": {"round"},
	"(*door.Door).fetch":         {"admitAndFetch"},
	"(*door.Door).send":          {"fetch", "fetch", "fetchWatched"},
	"(door.Upstreams).Call":      {"follow", "send", "send"},
	"(*door.Target).SetDriver":   {"run"},
}

func TestCallsHaveOneSendSite(t *testing.T) {
	uses := make(map[string][]string)
	for _, p := range packages(t) {
		if p.name() != "server/router" && p.name() != "server/door" {
			continue
		}
		files, info := typeCheck(t, token.NewFileSet(), p)
		for _, file := range files {
			for _, declaration := range file.Decls {
				user := "a declaration"
				if f, ok := declaration.(*ast.FuncDecl); ok {
					user = f.Name.Name
				}
				for node := range ast.Preorder(declaration) {
					name, _ := node.(*ast.Ident)
					if f, ok := info.Uses[name].(*types.Func); ok {
						method := strings.Replace(f.FullName(), module+"/server/", "", 1)
						uses[method] = append(uses[method], user)
					}
				}
			}
		}
	}
	for method, want := range senders {
		if got := slices.Sorted(slices.Values(uses[method])); !slices.Equal(got, want) {
			t.Errorf("%s is used in %v, want %v: send a client's call only through callLoop.run", method, got, want)
		}
	}
}
