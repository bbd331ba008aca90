package condition

import (
	"cmp"
	"slices"
	"strings"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/overloads"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/interpreter"
)

// replaced holds the operators that take the place of CEL's functions, by function name.
var replaced = map[string]operator{
	operators.Equals: equal, operators.NotEquals: notEqual, operators.In: in,
	operators.Less: compare(-1), operators.LessEquals: compare(-1, 0), operators.Greater: compare(1), operators.GreaterEquals: compare(0, 1),
	overloads.Contains: searchText(strings.Contains, escapesPart), overloads.EndsWith: searchText(strings.HasSuffix, escapesPart),
	overloads.StartsWith: searchText(strings.HasPrefix, escapesPrefix),
}

// parsed holds the conversions that can fail for a string, by function name.
var parsed = map[string]*types.Type{
	overloads.TypeConvertBool: types.BoolType, overloads.TypeConvertInt: types.IntType, overloads.TypeConvertUint: types.UintType,
	overloads.TypeConvertDouble: types.DoubleType, overloads.TypeConvertTimestamp: types.TimestampType, overloads.TypeConvertDuration: types.DurationType,
}

// A rewriter puts an operator at every place where an expression can use an argument. It does not need
// to know which values come from the client, because an argument identifies itself at run time.
type rewriter struct {
	ast.ExprFactory
	checked   *ast.AST
	lastID    int64
	operators map[int64]operator // by the ID of their call
	err       error
}

// planStrictly returns the program for a condition that can read arguments.
func planStrictly(checked *ast.AST) (cel.Program, error) {
	r := rewriter{ExprFactory: ast.NewExprFactory(), checked: checked, lastID: ast.MaxID(checked), operators: make(map[int64]operator)}
	root := r.call(expect(kindBool, nil), r.rewrite(checked.Expr()))
	if r.err != nil {
		return nil, r.err
	}
	a := ast.NewCheckedAST(ast.NewAST(root, checked.SourceInfo()), checked.TypeMap(), checked.ReferenceMap())
	return language().PlanProgram(a, cel.EvalOptions(cel.OptOptimize), cel.CustomDecoratorV2(func(i interpreter.InterpretableV2) (interpreter.InterpretableV2, error) {
		if call, ok := i.(interpreter.InterpretableCall); ok && r.operators[i.ID()] != nil {
			return &checkedCall{i.ID(), r.operators[i.ID()], call.Args()}, nil
		}
		return i, nil
	}))
}

func (r *rewriter) newID() int64 {
	r.lastID++
	return r.lastID
}

func (r *rewriter) call(op operator, operands ...ast.Expr) ast.Expr {
	id := r.newID()
	r.operators[id] = op
	return r.NewCall(id, "@operator", operands...)
}

// operand rewrites e for a place where CEL itself uses the value.
func (r *rewriter) operand(e ast.Expr, k kinds, to *types.Type) ast.Expr {
	// A list literal or a hidden variable is never an argument itself. CEL builds the result of map and
	// filter in linear time only if it recognizes them.
	if e.Kind() == ast.LiteralKind || e.Kind() == ast.ListKind || strings.HasPrefix(e.AsIdent(), "@") {
		return r.rewrite(e)
	}
	return r.call(expect(k, to), r.rewrite(e))
}

func (r *rewriter) rewrite(e ast.Expr) ast.Expr {
	switch e.Kind() {
	case ast.SelectKind:
		s, op := e.AsSelect(), index(true)
		if s.IsTestOnly() {
			op = has
		}
		return r.call(op, r.rewrite(s.Operand()), r.NewLiteral(r.newID(), types.String(s.FieldName())))
	case ast.CallKind:
		return r.rewriteCall(e)
	case ast.ListKind:
		var list []ast.Expr
		for _, element := range e.AsList().Elements() {
			list = append(list, r.rewrite(element))
		}
		return r.NewList(e.ID(), list, nil)
	case ast.MapKind:
		var entries []ast.EntryExpr
		for _, entry := range e.AsMap().Entries() {
			m := entry.AsMapEntry()
			entries = append(entries, r.NewMapEntry(entry.ID(), r.operand(m.Key(), kindBool|kindNumber|kindString, nil), r.rewrite(m.Value()), false))
		}
		return r.NewMap(e.ID(), entries)
	case ast.StructKind:
		var fields []ast.EntryExpr
		for _, field := range e.AsStruct().Fields() {
			f := field.AsStructField()
			fields = append(fields, r.NewStructField(field.ID(), f.Name(), r.operand(f.Value(), anyKind, nil), false))
		}
		return r.NewStruct(e.ID(), e.AsStruct().TypeName(), fields)
	case ast.ComprehensionKind:
		c := e.AsComprehension()
		proceed := r.call(expect(anyKind, nil), r.rewrite(c.LoopCondition())) // counts each iteration
		return r.NewComprehension(e.ID(), r.call(elements, r.rewrite(c.IterRange())), c.IterVar(), c.AccuVar(), c.AccuInit(), proceed, r.rewrite(c.LoopStep()), r.rewrite(c.Result()))
	default:
		return e
	}
}

func (r *rewriter) rewriteCall(e ast.Expr) ast.Expr {
	call := e.AsCall()
	name, operands := call.FunctionName(), slices.Clone(call.Args())
	if call.IsMemberFunction() {
		operands = slices.Insert(operands, 0, call.Target())
	}
	op := replaced[name]
	switch name {
	case operators.Index:
		op = index(operands[1].Kind() == ast.LiteralKind)
	case overloads.Matches: // compile has checked that the pattern is a literal
		pattern, _ := operands[1].AsLiteral().(types.String)
		var err error
		op, err = searchPattern(string(pattern))
		r.err = cmp.Or(r.err, err)
	}
	for i, operand := range operands {
		if op != nil || name == overloads.TypeConvertDyn || name == operators.Conditional && i > 0 {
			operands[i] = r.rewrite(operand)
		} else if name == overloads.TypeConvertString {
			operands[i] = r.call(asText, r.rewrite(operand))
		} else {
			operands[i] = r.operand(operand, r.accepted(e, i), parsed[name])
		}
	}
	switch {
	case op != nil:
		return r.call(op, operands...)
	case name == overloads.TypeConvertString: // asText can change the type, so the checked overload does not apply
		return r.NewCall(r.newID(), name, operands...)
	case call.IsMemberFunction():
		return r.NewMemberCall(e.ID(), name, operands[0], operands[1:]...)
	default:
		return r.NewCall(e.ID(), name, operands...)
	}
}

// accepted returns the kinds that the overloads of a call accept as operand i.
func (r *rewriter) accepted(call ast.Expr, i int) (k kinds) {
	possible := r.checked.GetOverloadIDs(call.ID())
	for _, o := range functions()[call.AsCall().FunctionName()].OverloadDecls() {
		if slices.Contains(possible, o.ID()) {
			k |= kindsOfType(o.ArgTypes()[min(i, len(o.ArgTypes())-1)])
		}
	}
	return k
}

// budgetVariable is the variable that holds the *budget of an evaluation.
const budgetVariable = "#budget"

// A checkedCall evaluates an operator.
type checkedCall struct {
	id       int64
	op       operator
	operands []interpreter.InterpretableV2
}

func (c *checkedCall) ID() int64 { return c.id }

func (c *checkedCall) Eval(vars cel.Activation) ref.Val {
	return interpreter.EvalActivation(vars, c.Exec)
}

// Exec ends the whole evaluation if the budget is exceeded, so operators can ignore that error. CEL
// would continue a loop after an ordinary error.
func (c *checkedCall) Exec(frame *interpreter.ExecutionFrame) ref.Val {
	var values [2]ref.Val
	var result ref.Val
	for i, operand := range c.operands {
		if values[i] = operand.Exec(frame); types.IsUnknownOrError(values[i]) {
			result = values[i]
			break
		}
	}
	found, _ := frame.ResolveName(budgetVariable)
	b := found.(*budget)
	if result == nil {
		result = c.op(b, values[0], values[1])
	}
	if b.spend(1) != nil {
		panic(interpreter.EvalCancelledError{Cause: interpreter.CostLimitExceeded}) // Program.Eval recovers
	}
	return result
}
