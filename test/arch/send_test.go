package arch

import (
	"go/ast"
	"go/token"
	"go/types"
	"slices"
	"strings"
	"testing"
)

// senders lists, for each method that leads to an upstream, every use in the router, the dispatcher
// and the upstream client.
var senders = map[string][]string{
	"(*dispatch.Dispatcher).Send":       {"run"},
	"(*dispatch.Dispatcher).Call":       {"Request", "listedTool", "setLogLevel"}, // the gateway's own requests
	"(*dispatch.Dispatcher).Resume":     {"resumeStream"},
	"(*dispatch.Dispatcher).ResumeTask": {"continueFrom"},
	"(*dispatch.round).run":             {"sendRound"},
	"(*dispatch.round).transmit":        {"run"},
	"(*dispatch.Dispatcher).fetch":      {"transmit"},
	"(*dispatch.Dispatcher).send":       {"fetch", "fetch", "fetchWatched"},
	"(dispatch.Upstreams).Deliver":      {"send", "sendAndFollow"},
	"(dispatch.Upstreams).Call":         {"follow"},
	"(*dispatch.Target).SetDriver":      {"run"},

	"(*upstream.upstream).callLocal":      {"callHeld", "callInstance", "deliver", "deliverForwarded"},
	"(*upstream.upstream).callRouted":     {"callInstance", "deliver", "deliver"},
	"(*upstream.forwarder).call":          {"callInstance", "callRouted"},
	"(upstream.transport).tryFast":        {"Deliver"},
	"(upstream.transport).attempt":        {"sendUntilDelivered"},
	"(*upstream.path).send":               {"attempt"},
	"(*upstream.delivery).maySend":        {"conclude", "deliver", "route", "send", "sendUntilDelivered", "serveCall"},
	"(*upstream.delivery).recordDeclined": {"callOperation", "send"},

	// These functions infer from an error what only a receipt can state.
	"upstream.NeverHad":    {"markInterrupted"},
	"upstream.Interrupted": {"NeverHad"},
}

func TestCallsHaveOneSendSite(t *testing.T) {
	uses := make(map[string][]string)
	for _, p := range packages(t) {
		if p.name() != "server/calls/router" && p.name() != "server/calls/dispatch" && p.name() != "server/upstreams/upstream" {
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
						method := strings.NewReplacer(module+"/server/calls/", "", module+"/server/upstreams/", "").Replace(f.FullName())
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

// TestOneFunctionDecidesOnAResend checks that no loop handles a delivery without asking maySend, and that a
// receipt and a phase change in one file each.
func TestOneFunctionDecidesOnAResend(t *testing.T) {
	owners := map[string]string{"receipt": "delivery.go", "phase": "round.go"}
	loops := 0
	for _, p := range packages(t) {
		if p.name() != "server/upstreams/upstream" && p.name() != "server/calls/dispatch" {
			continue
		}
		positions := token.NewFileSet()
		files, info := typeCheck(t, positions, p)
		has := func(root ast.Node, matches func(*ast.Ident) bool) bool {
			for node := range ast.Preorder(root) {
				if name, ok := node.(*ast.Ident); ok && matches(name) {
					return true
				}
			}
			return false
		}
		isDelivery := func(name *ast.Ident) bool {
			return info.Uses[name] != nil && info.Uses[name].Type().String() == "*"+module+"/server/upstreams/upstream.delivery"
		}
		for _, file := range files {
			for node := range ast.Preorder(file) {
				at := positions.Position(node.Pos())
				switch node := node.(type) {
				case *ast.ForStmt, *ast.RangeStmt:
					if !has(node, isDelivery) {
						continue
					}
					if loops++; !has(node, func(name *ast.Ident) bool { return name.Name == "maySend" }) {
						t.Errorf("%v: a loop handles a delivery without maySend", at)
					}
				case *ast.AssignStmt:
					for _, left := range node.Lhs {
						if has(left, func(name *ast.Ident) bool { return !strings.HasSuffix(at.Filename, owners[name.Name]) }) {
							t.Errorf("%v: only these files can change these fields: %v", at, owners)
						}
					}
				}
			}
		}
	}
	if loops != 2 {
		t.Errorf("%d loops handle a delivery, want only those of route and sendUntilDelivered", loops)
	}
}
