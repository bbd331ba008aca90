package record

import (
	"fmt"
	"math"
	"strings"
	"unicode/utf8"
)

// Limits on a Virtual. The whole record must also fit in MaxBytes.
const (
	MaxVirtualItems  = 1000
	MaxVirtualPinned = 20
	MaxTitle         = 256
	MaxDescription   = 8 << 10
	MaxInstructions  = 8 << 10

	// MaxPublicName is the maximum length of a tool or prompt name as clients see it. Models accept
	// 64 bytes, and clients add their own prefixes.
	MaxPublicName = 50
)

// A Virtual is a virtual MCP server composed of items from upstreams. Virtual servers and upstreams
// share a namespace, because clients reach both at /servers/{name}/mcp.
type Virtual struct {
	Name         string        `cbor:"1,keyasint" merge:"rewound"`
	Title        string        `cbor:"2,keyasint,omitempty" merge:"rewound"`
	Instructions string        `cbor:"3,keyasint,omitempty" merge:"rewound"` // for models; "" uses the upstreams' instructions
	Items        []VirtualItem `cbor:"4,keyasint,omitempty" merge:"merged"`  // names are assigned in this order
	Created      LogTime       `cbor:"5,keyasint,omitempty" merge:"rewound"` // set when applied
	Updated      LogTime       `cbor:"6,keyasint,omitempty" merge:"rewound"` // set when applied
	Revision     uint64        `cbor:"7,keyasint,omitempty" merge:"rewound"` // set when applied
}

// A VirtualItem adds the items that match a Pattern to a Virtual. Unset fields keep the upstream's
// values.
type VirtualItem struct {
	Of          string `cbor:"1,keyasint" merge:"merged"`            // a Pattern
	As          string `cbor:"2,keyasint,omitempty" merge:"rewound"` // name of the tool or prompt in this server
	Title       string `cbor:"3,keyasint,omitempty" merge:"rewound"`
	Description string `cbor:"4,keyasint,omitempty" merge:"rewound"`
	Pinned      bool   `cbor:"5,keyasint,omitempty" merge:"rewound"` // list the tool even where others are found only by search
}

// Validate reports every error in v.
func (v *Virtual) Validate() error {
	p := problems{noun: "virtual server"}
	p.name("name", v.Name, MaxAlias)
	p.title("title", v.Title)
	p.prose("instructions", v.Instructions, MaxInstructions)
	if len(v.Items) > MaxVirtualItems {
		p.add("items", "%d items exceed the limit of %d; use a wildcard, such as tool/crm/search_*", len(v.Items), MaxVirtualItems)
		return p.err()
	}
	pinned := 0
	names := make(map[string]int, len(v.Items))
	for i := range v.Items {
		item := &v.Items[i]
		if item.Pinned {
			pinned++
		}
		field := fmt.Sprintf("items[%d]", i)
		kind, name := p.virtualItem(field, item)
		if name == "" {
			continue
		}
		key := string(kind) + "/" + name
		if first, taken := names[key]; taken {
			p.add(field, "has the same name as items[%d], %.80q: rename one of them with \"as\"", first, name)
			continue
		}
		names[key] = i
	}
	if pinned > MaxVirtualPinned {
		p.add("items", "%d pinned items exceed the limit of %d; clients can find unpinned tools by searching", pinned, MaxVirtualPinned)
	}
	applied := *v
	applied.Created, applied.Updated, applied.Revision = math.MaxUint64, math.MaxUint64, math.MaxUint64
	p.size("items", &applied)
	return p.err()
}

// virtualItem validates one item and returns the kind and name that it reserves. The name is "" if
// it reserves none.
func (p *problems) virtualItem(field string, i *VirtualItem) (PatternKind, string) {
	p.title(field+".title", i.Title)
	p.prose(field+".description", i.Description, MaxDescription)
	of, err := ParsePattern(i.Of)
	if err != nil {
		p.add(field+".of", "%v", err)
		return "", ""
	}
	if i.Pinned && of.What != PatternTool {
		p.add(field+".pinned", "applies only to tools, and %.80q does not match tools", i.Of)
	}
	switch {
	case !of.One():
		if i.As != "" || i.Title != "" || i.Description != "" {
			p.add(field, "%.80q can match several items: as, title and description require a single item", i.Of)
		}
		return "", ""
	case of.What == PatternResource:
		if i.As != "" {
			p.add(field+".as", "applies only to tools and prompts: a resource keeps its URI")
		}
		return "", ""
	case i.As == "":
		return of.What, of.Name
	case len(i.As) > MaxPublicName || strings.ContainsFunc(i.As, func(r rune) bool { return !isToolNameRune(r) }):
		p.add(field+".as", "%.80q is not a name that models accept: use up to %d characters from a-z, A-Z, 0-9, _ and -", i.As, MaxPublicName)
	}
	return of.What, i.As
}

func isToolNameRune(r rune) bool {
	return r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || r == '_' || r == '-'
}

// prose validates text that people approve and models read. It rejects invisible characters so that
// both see the same text.
func (p *problems) prose(field, value string, limit int) {
	if len(value) > limit {
		p.tooLong(field, len(value), limit)
	} else if !utf8.ValidString(value) {
		p.add(field, "is not valid UTF-8")
	} else if r, hidden := Unseen(value, false); hidden {
		p.add(field, "must not contain the character U+%04X, which is invisible to people but not to models", r)
	}
}

// title is like prose but allows only a single line.
func (p *problems) title(field, value string) {
	if strings.ContainsAny(value, "\n\r\t") {
		p.add(field, "must be a single line without tabs")
		return
	}
	p.prose(field, value, MaxTitle)
}
