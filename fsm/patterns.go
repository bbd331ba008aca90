package fsm

import (
	"github.com/mcpraft/mcpraft/fsm/record"
)

// PatternsSince is the first cluster version in which a tool pattern can use listed names and can
// have wildcards in any position.
const PatternsSince = 3

// patternsIn returns the patterns of resources that c stores.
func patternsIn(c Command) (texts []string) {
	switch c := c.(type) {
	case *ChangeAccess:
		for i := range c.PutRoles {
			texts = append(texts, c.PutRoles[i].Resources...)
		}
		for i := range c.PutGrants {
			for _, part := range c.PutGrants[i].Parts() {
				texts = append(texts, part.On...)
			}
		}
	case *PutToken:
		for _, role := range c.Token.Roles {
			texts = append(texts, role.On...)
		}
	case *PutLimit:
		texts = c.Limit.Resources
	case *HideTools:
		texts = c.Of
	case *PutVirtual:
		for _, item := range c.Virtual.Items {
			texts = append(texts, item.Of)
		}
	case *PutAuditSettings:
		for _, rule := range c.Settings.Rules {
			texts = append(texts, rule.On...)
		}
	case *PutObject:
		spec, _ := c.Object.Decode()
		if naming, ok := spec.(record.NamingSpec); ok {
			_, resources := naming.Names()
			for _, text := range resources {
				texts = append(texts, *text)
			}
		}
	}
	return texts
}
