package condition

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	_ "time/tzdata" // so that every node knows the time zones that conditions name

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/cost"
	"cel.dev/cel-go/common/decls"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/ext"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/strictjson"
)

// Limits on conditions.
const (
	// maxCost is a CEL cost of about 7 ms. A condition is rejected when it is saved if it could exceed
	// that cost with lists and strings of assumedSize. See budget.go for the limits of an evaluation.
	maxCost     = 50_000
	assumedSize = 50
)

// language returns the CEL environment for conditions.
var language = sync.OnceValue(func() *cel.Env {
	env, err := cel.NewEnv(
		cel.Variable("caller.user", cel.StringType),
		cel.Variable("caller.issuer", cel.StringType),
		cel.Variable("caller.client", cel.StringType),
		cel.Variable("caller.groups", cel.ListType(cel.StringType)),
		cel.Variable("caller.scopes", cel.ListType(cel.StringType)),
		cel.Variable("caller.taints", cel.ListType(cel.StringType)),
		cel.Variable("tool.server", cel.StringType),
		cel.Variable("tool.name", cel.StringType),
		cel.Variable("tool.read_only", cel.BoolType),
		cel.Variable("tool.destructive", cel.BoolType),
		cel.Variable("args", cel.MapType(cel.StringType, cel.DynType)),
		cel.Variable("ip", cel.StringType),
		cel.Variable("now", cel.TimestampType),
		cel.ParserExpressionSizeLimit(record.MaxWhen),
		cel.ASTValidators(cel.ValidateDurationLiterals(), cel.ValidateTimestampLiterals(), cel.ValidateRegexLiterals()),
		ext.Network(),
	)
	if err != nil {
		panic(err) // possible only after a library upgrade
	}
	return env
})

// functions returns the declarations of the language's functions, by name.
var functions = sync.OnceValue(func() map[string]*decls.FunctionDecl { return language().Functions() })

// variables lists the variables that a condition can use, for error hints.
const variables = "caller.user, .issuer, .client, .groups and .scopes, tool.server, .name, .read_only and .destructive, args, ip and now; guardrails can also use caller.taints"

// Check returns an error if text is not a valid condition. The empty string means no condition and
// is valid. Only guardrails can read caller.taints, because roles are evaluated without them.
func Check(text string, guardrail bool) error {
	if text == "" {
		return nil
	}
	p, err := compile(text)
	if err == nil && p.readsTaints && !guardrail {
		return fault.New(fault.Invalid, "invalid condition: only guardrails can read caller.taints").WithHint("to create a guardrail, see: mcpraft guardrails put --help")
	}
	if err == nil && slices.Contains(p.reads, "caller.groups") && subgroupsLiteral.MatchString(text) {
		return fault.New(fault.Invalid, "invalid condition: no group ends in /...").WithHint("write caller.groups.exists(g, (g + '/').startsWith('/PATH/'))")
	}
	return err
}

var subgroupsLiteral = regexp.MustCompile(`/\.\.\.['"]`)

// A program is a compiled condition. Subexpressions that depend only on the caller are compiled
// separately into ofCaller and replaced by variables.
type program struct {
	cel.Program
	ofCaller []cel.Program
	args     []string // names of the arguments that the condition uses
	anyArg   bool     // the condition can use any argument

	foldedArgs  []string
	readsTaints bool
	readsTime   bool
	reads       []string // the names of its variables
}

func compile(text string) (*program, error) {
	checked, issues := language().Compile(text)
	if errs := issues.Errors(); len(errs) > 0 {
		return nil, compileError(errs[0])
	}
	if t := checked.OutputType(); !t.IsExactType(cel.BoolType) && !t.IsExactType(cel.DynType) {
		return nil, fault.New(fault.Invalid, "invalid condition: must evaluate to true or false, not %s; add a comparison", t)
	}
	a := checked.NativeRep()
	for _, e := range ast.MatchDescendants(ast.NavigateAST(a), ast.FunctionMatcher("matches")) {
		if args := e.AsCall().Args(); args[len(args)-1].Kind() != ast.LiteralKind {
			return nil, fault.New(fault.Invalid, "invalid condition: a regular expression must be a literal, because callers could otherwise supply a slow pattern")
		}
	}
	if estimate, err := language().EstimateCost(checked, sizes{}); err != nil || estimate.Max > maxCost {
		return nil, fault.New(fault.Invalid, "invalid condition: too expensive (%d steps for lists of %d items, the limit is %d); use fewer nested loops over lists", estimate.Max, assumedSize, maxCost)
	}
	p := new(program)
	p.recordInputs(ast.NavigateAST(a))
	p.args = slices.Compact(slices.Sorted(slices.Values(p.args)))
	for _, name := range p.args {
		p.foldedArgs = append(p.foldedArgs, strictjson.FoldName(name))
	}
	err := p.extractCallerExprs(a, ast.NavigateAST(a))
	if err == nil {
		p.Program, err = planStrictly(a)
	}
	if err != nil {
		return nil, fault.New(fault.Invalid, "invalid condition: %.300v", err)
	}
	return p, nil
}

// compileError converts a CEL compile error to a one-line error.
func compileError(e *cel.Error) error {
	what, _, _ := strings.Cut(e.Message, " expecting ") // drop the long list of expected tokens
	place := ""
	if e.Location.Line() > 0 {
		place = fmt.Sprintf(" at line %d, column %d", e.Location.Line(), e.Location.Column()+1)
	}
	err := fault.New(fault.Invalid, "invalid condition%s: %.300s", place, what)
	if strings.Contains(what, "undeclared reference") && !strings.Contains(what, "did you mean") {
		return err.WithHint("conditions can use " + variables)
	}
	return err
}

// sizes estimates costs on the assumption that inputs are small.
type sizes struct{}

func (sizes) EstimateSize(cost.AstNode) *cost.SizeEstimate {
	return &cost.SizeEstimate{Max: assumedSize}
}

func (sizes) EstimateCallCost(string, string, *cost.AstNode, []cost.AstNode) *cost.CallEstimate {
	return nil
}

// variablesOf calls f with each free variable in e and its expression node. given lists the names
// bound by enclosing comprehensions, which are skipped.
func variablesOf(e ast.NavigableExpr, given []string, f func(name string, at ast.NavigableExpr)) {
	if e.Kind() == ast.IdentKind {
		if !slices.Contains(given, e.AsIdent()) {
			f(strings.TrimPrefix(e.AsIdent(), "."), e) // a leading dot marks a global name
		}
		return
	}
	const rangeAndStart = 2 // children that are outside the comprehension's scope
	for i, child := range e.Children() {
		if e.Kind() == ast.ComprehensionKind && i == rangeAndStart {
			c := e.AsComprehension()
			given = append(slices.Clip(given), c.IterVar(), c.IterVar2(), c.AccuVar())
		}
		variablesOf(child, given, f)
	}
}

// recordInputs records which arguments e uses, and whether it reads taints or the time.
func (p *program) recordInputs(e ast.NavigableExpr) {
	variablesOf(e, nil, func(name string, at ast.NavigableExpr) {
		p.readsTaints = p.readsTaints || name == "caller.taints"
		p.readsTime = p.readsTime || name == "now"
		p.reads = append(p.reads, name)
		if name != "args" {
			return
		}
		parent, ok := at.Parent()
		if ok && parent.Kind() == ast.SelectKind {
			p.args = append(p.args, parent.AsSelect().FieldName())
			return
		}
		if ok && parent.Kind() == ast.CallKind && parent.AsCall().FunctionName() == operators.Index {
			if index := parent.AsCall().Args()[1]; index.Kind() == ast.LiteralKind && index.AsLiteral().Type() == types.StringType {
				p.args = append(p.args, string(index.AsLiteral().(types.String)))
				return
			}
		}
		p.anyArg = true
	})
}

// extractCallerExprs replaces each maximal subexpression of e that depends only on the caller with
// a variable.
func (p *program) extractCallerExprs(a *ast.AST, e ast.NavigableExpr) error {
	ofCaller, ofOthers := false, false
	variablesOf(e, nil, func(name string, _ ast.NavigableExpr) {
		if strings.HasPrefix(name, "caller.") {
			ofCaller = true
		} else {
			ofOthers = true
		}
	})
	if !ofCaller {
		return nil
	}
	if ofOthers || !isComparable(a.GetType(e.ID())) {
		for _, child := range e.Children() {
			if err := p.extractCallerExprs(a, child); err != nil {
				return err
			}
		}
		return nil
	}
	make := ast.NewExprFactory()
	part := ast.NewCheckedAST(ast.NewAST(make.CopyExpr(e), a.SourceInfo()), a.TypeMap(), a.ReferenceMap())
	compiled, err := language().PlanProgram(part, cel.CostLimit(maxCost), cel.EvalOptions(cel.OptOptimize))
	if err != nil {
		return err
	}
	name := fmt.Sprint("@", len(p.ofCaller))
	p.ofCaller = append(p.ofCaller, compiled)
	e.SetKindCase(make.NewIdent(e.ID(), name))
	a.SetReference(e.ID(), ast.NewIdentReference(name, nil))
	return nil
}

// isComparable reports whether textOf can compare values of type t.
func isComparable(t *types.Type) bool {
	switch t.Kind() {
	case types.BoolKind, types.IntKind, types.UintKind, types.DoubleKind, types.StringKind:
		return true
	case types.ListKind:
		return t.IsExactType(types.NewListType(types.StringType))
	}
	return false
}
