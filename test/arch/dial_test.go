package arch

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"regexp"
	"slices"
	"testing"
)

// defaultDialers matches the names that connect without internal/net/netdial.
var defaultDialers = regexp.MustCompile(`^((net|tls|smtp)\.Dial\w*|http\.(Default(Client|Transport)|Get|Head|Post|PostForm)|httputil\.NewSingleHostReverseProxy)$`)

// dialFields names, for each type, the field without which it uses a default dialer.
var dialFields = map[string]string{
	"http.Transport":        "DialContext",
	"http.Client":           "Transport",
	"httputil.ReverseProxy": "Transport",
	"redis.Options":         "Dialer",
	"minio.Options":         "Transport",
	"credentials.IAM":       "Client",
	"websocket.DialOptions": "HTTPClient",
}

func TestConnectionsHaveOneDialer(t *testing.T) {
	for _, p := range packages(t) {
		if p.isTest() || p.name() == "internal/net/netdial" || p.name() == "cmd/mcpraft/internal/systemd" { // the latter uses a Unix socket
			continue
		}
		for _, name := range p.GoFiles {
			set := token.NewFileSet()
			file, err := parser.ParseFile(set, filepath.Join(p.Dir, name), nil, 0)
			if err != nil {
				t.Fatal(err)
			}
			for node := range ast.Preorder(file) {
				if usesDefaultDialer(node) {
					t.Errorf("%s: a default dialer hangs on a dead network path: connect through netdial.Dialer", set.Position(node.Pos()))
				}
			}
		}
	}
}

func usesDefaultDialer(node ast.Node) bool {
	switch n := node.(type) {
	case *ast.SelectorExpr:
		return defaultDialers.MatchString(types.ExprString(n))
	case *ast.CallExpr:
		return types.ExprString(n.Fun) == "new" && dialFields[types.ExprString(n.Args[0])] != ""
	case *ast.ValueSpec:
		return dialFields[types.ExprString(n.Type)] != ""
	case *ast.CompositeLit:
		field := dialFields[types.ExprString(n.Type)]
		return field != "" && !slices.ContainsFunc(n.Elts, func(e ast.Expr) bool {
			pair, ok := e.(*ast.KeyValueExpr)
			return ok && types.ExprString(pair.Key) == field
		})
	}
	return false
}
