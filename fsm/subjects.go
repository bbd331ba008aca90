package fsm

import (
	"iter"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// SubjectsIn returns the subjects of the rules that c stores.
func SubjectsIn(c Command) (texts []string) {
	switch c := c.(type) {
	case *ChangeAccess:
		for i := range c.PutGrants {
			texts = append(texts, c.PutGrants[i].Subject)
		}
		for i := range c.PutBlocks {
			texts = append(texts, c.PutBlocks[i].Subject)
		}
	case *PutLimit:
		texts = c.Limit.Subjects
	case *PutAuditSettings:
		for _, rule := range c.Settings.Rules {
			texts = append(texts, rule.Subjects...)
		}
	case *PutObject:
		spec, _ := c.Object.Decode() // validation reports the error
		if naming, ok := spec.(record.NamingSpec); ok {
			subjects, _ := naming.Names()
			for _, text := range subjects {
				texts = append(texts, *text)
			}
		}
	}
	return texts
}

// A RuleSubject is a subject and the rule that names it.
type RuleSubject struct {
	record.Subject
	Rule record.ObjectID
}

// RuleSubjects returns the subjects of all grants, blocks, rate limits, audit rules and objects.
func (v *View) RuleSubjects(scope record.Scope) (list []RuleSubject, err error) {
	add := func(c Command) {
		ids, _ := ObjectsOf(c)
		for _, text := range SubjectsIn(c) {
			if s, err := record.ParseSubject(text); err == nil {
				list = append(list, RuleSubject{s, ids[0]})
			}
		}
	}
	each(v.Grants(scope), &err, func(g record.Grant) { add(&ChangeAccess{PutGrants: []record.Grant{g}}) })
	each(v.Blocks(scope), &err, func(b record.Block) { add(&ChangeAccess{PutBlocks: []record.Block{b}}) })
	each(v.Limits(scope, ""), &err, func(l record.Limit) { add(&PutLimit{Limit: l}) })
	for _, k := range record.Kinds {
		each(v.Objects(scope, k, ""), &err, func(o record.Object) { add(&PutObject{Object: o}) })
	}
	if err != nil {
		return nil, err
	}
	settings, err := v.AuditSettings(scope)
	add(&PutAuditSettings{Settings: settings})
	return list, err
}

// each calls use for each record, and stores an error in failure.
func each[T any](records iter.Seq2[T, error], failure *error, use func(T)) {
	for r, err := range records {
		if err != nil {
			*failure = err
			return
		}
		use(r)
	}
}
