package main

import (
	"go/constant"
	"go/types"
	"regexp"
	"slices"
	"strings"
	"unicode"
)

// paragraphs returns the paragraphs of a comment, each as one line.
func paragraphs(comment string) []string {
	var list []string
	for paragraph := range strings.SplitSeq(comment, "\n\n") {
		if words := strings.Fields(paragraph); len(words) > 0 {
			list = append(list, strings.Join(words, " "))
		}
	}
	return list
}

// goName matches a doc link, or a capitalized name with an optional selector.
var goName = regexp.MustCompile(`\[(?:\w+\.)*[A-Z]\w*\]|[\w$/:<{-]*[A-Z][\w-]*(?:\.[A-Z]\w*)?`)

// describeField converts the comment of a field to the text for API users. It replaces the Go names of
// fields with their JSON names, and the names of constants with their values.
func (a *api) describeField(f field) string {
	comment := a.comments[f.Pos()]
	for _, verb := range []string{" is ", " are ", " holds "} {
		rest, ok := strings.CutPrefix(comment, f.Name()+verb)
		if ok {
			comment = rest
		}
	}
	list := paragraphs(comment)
	for i, paragraph := range list {
		list[i] = sentence(a.translate(paragraph, f.parent, f.Name()))
	}
	return strings.Join(list, "\n\n")
}

// describeType converts the comment of a type to the text for API users.
func (a *api) describeType(declared *types.TypeName) string {
	list := paragraphs(a.comments[declared.Pos()])
	for i, paragraph := range list {
		paragraph = strings.Replace(paragraph, " "+declared.Name()+" ", " "+schemaName(declared)+" ", 1)
		list[i] = a.translate(paragraph, declared.Type(), "")
	}
	return strings.Join(list, "\n\n")
}

var goNil = regexp.MustCompile(`\b[Nn]il\b`)

// translate replaces Go names in a paragraph about the struct scope, or about its field own.
func (a *api) translate(paragraph string, scope types.Type, own string) string {
	var b strings.Builder
	done := 0
	for _, span := range goName.FindAllStringIndex(paragraph, -1) {
		before := paragraph[:span[0]]
		word := paragraph[span[0]:span[1]]
		after := paragraph[span[1]:]
		inCode := strings.Count(before, "`")%2 == 1
		if inCode || isPlainWord(before, word, after, own) {
			continue
		}
		b.WriteString(before[done:])
		b.WriteString(a.publicForm(strings.Trim(word, "[]"), scope))
		done = span[1]
	}
	b.WriteString(paragraph[done:])
	return goNil.ReplaceAllStringFunc(b.String(), func(word string) string {
		if word == "Nil" {
			return "Absent"
		}
		return "absent"
	})
}

// products lists names that are also the names of fields.
var products = []string{"AuthZEN", "OAuth", "OpenAPI"}

// isPlainWord reports whether a word that could name a field is probably English: an abbreviation such as
// URL, a product, or the first word of a sentence unless it reads like the subject.
func isPlainWord(before, word, after, own string) bool {
	if strings.HasPrefix(word, "[") || strings.Contains(word, ".") {
		return false
	}
	singular := strings.TrimSuffix(word, "s")
	if singular == strings.ToUpper(singular) || slices.Contains(products, word) {
		return true
	}
	compound := strings.ContainsFunc(word[1:], unicode.IsUpper)
	startsSentence := before == "" || strings.HasSuffix(before, ". ")
	if compound || !startsSentence {
		return false
	}
	next, _, _ := strings.Cut(strings.TrimPrefix(after, " "), " ")
	if word == own {
		isVerb := strings.HasSuffix(next, "s") && next != "tools"
		isSubject := isVerb || next == "and" || next == ","
		return !isSubject
	}
	return !slices.Contains([]string{"is", "has", "holds"}, next)
}

// publicForm returns the form of a Go name that API users know, or the name itself.
func (a *api) publicForm(name string, scope types.Type) string {
	typeName, member, qualified := strings.Cut(name, ".")
	if !qualified {
		member = name
	} else if declared, ok := a.pkg.Scope().Lookup(typeName).(*types.TypeName); ok {
		scope = declared.Type()
	} else {
		return name
	}
	for _, f := range fieldsOf(scope, "") {
		if f.Name() != member || f.publicName() == "" {
			continue
		}
		if qualified && f.tagName("json") != "" {
			return "`" + typeName + "." + f.publicName() + "`"
		}
		return "`" + f.publicName() + "`"
	}
	declared, ok := a.pkg.Scope().Lookup(name).(*types.Const)
	if !ok {
		return name
	}
	if declared.Val().Kind() == constant.String {
		return "`" + constant.StringVal(declared.Val()) + "`"
	}
	if _, plain := declared.Type().(*types.Basic); plain && declared.Val().Kind() == constant.Int {
		return declared.Val().String()
	}
	return name
}

// sentence ends a fragment with a period. It capitalizes the fragment unless it can start with a value, as
// in "allow or deny".
func sentence(text string) string {
	first, rest, _ := strings.Cut(text, " ")
	startsWithValue := strings.ContainsAny(first, ",:;_./=#@") || strings.HasPrefix(rest, "or ")
	if !startsWithValue {
		text = strings.ToUpper(text[:1]) + text[1:]
	}
	if strings.HasSuffix(text, ".") {
		return text
	}
	return text + "."
}
