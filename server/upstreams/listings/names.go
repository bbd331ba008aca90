package listings

import (
	"encoding/json"
	"net"
	"net/url"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
)

// DefaultNamespace returns the reversed host name of a URL, or local.mcpraft if it has no usable name.
func DefaultNamespace(publicURL string) string {
	const local = "local.mcpraft"
	u, err := url.Parse(publicURL)
	if err != nil || net.ParseIP(u.Hostname()) != nil {
		return local
	}
	labels := strings.Split(strings.TrimSuffix(u.Hostname(), "."), ".")
	slices.Reverse(labels)
	if reversed := strings.Join(labels, "."); record.ValidNamespace(reversed) == nil {
		return reversed
	}
	return local
}

// RegistryName returns the name under which the Registry API serves a listing.
func RegistryName(namespace, name string, l *record.Listing) string {
	if l.Document == "" {
		return namespace + "/" + name
	}
	return identityOf(l.Document).Name
}

type identity struct{ Name, Version string }

func identityOf(d record.ServerDocument) (id identity) {
	_ = json.Unmarshal([]byte(d), &id) // CheckDocument reports errors
	return id
}

// CheckVersion rejects a changed document with the same version, which clients would never fetch.
func CheckVersion(view *fsm.View, name string, l *record.Listing) error {
	o, err := view.Object(0, record.ListingKind, name)
	if fault.Of(err) == fault.NotFound {
		return nil
	} else if err != nil {
		return err
	}
	old, err := specOf(&o)
	if err != nil {
		return err
	}
	if id := identityOf(l.Document); old.Document != l.Document && identityOf(old.Document) == id {
		return fault.New(fault.Conflict, "cannot change version %q of %s: clients assume that a version never changes", id.Version, id.Name).
			WithHint("give the document a new version")
	}
	return nil
}

// CheckNames returns an error if one of the changed listings has the registry name of another listing
// in view. changed is keyed by the names of the listings.
func CheckNames(view *fsm.View, namespace string, changed map[string]*record.Listing) error {
	owners := make(map[string]string)
	for name, l := range changed {
		owners[RegistryName(namespace, name, l)] = name
	}
	for o, err := range view.Objects(0, record.ListingKind, "") {
		if err != nil {
			return err
		}
		l, err := specOf(&o)
		if err != nil {
			return err
		}
		name := RegistryName(namespace, o.Name, l)
		if owner := owners[name]; owner != "" && owner != o.Name {
			return fault.New(fault.Conflict, "the listings %s and %s cannot both have the registry name %s", min(owner, o.Name), max(owner, o.Name), name).
				WithHint("remove one of the listings, or change the name in its document")
		}
	}
	return nil
}
