package record

// KindServer is the kind in a reference to an upstream or a virtual server.
const KindServer = string(PatternServer)

// References returns the credentials that u sends.
func (u *Upstream) References() []ObjectID {
	return credentialsNamed(u.Credential, u.ClientCredential, u.HeaderCredential)
}

// References returns the credential that c belongs to.
func (c *Connection) References() []ObjectID { return credentialsNamed(c.Key.Credential) }

// References returns the servers that l names.
func (l *Limit) References() []ObjectID { return serversIn(KindServer, l.Resources...) }

// References returns the upstreams that v names.
func (v *Virtual) References() (ids []ObjectID) {
	for _, item := range v.Items {
		ids = append(ids, serversIn(KindUpstream, item.Of)...)
	}
	return ids
}

// References returns the role that g grants.
func (g *Grant) References() []ObjectID { return []ObjectID{{KindRole, g.Role}} }

// References returns the roles that t holds.
func (t *Token) References() (ids []ObjectID) {
	for _, held := range t.Roles {
		ids = append(ids, ObjectID{KindRole, held.Role})
	}
	return ids
}

// References returns the objects that the spec of o refers to.
func (o *Object) References() []ObjectID {
	spec, _ := o.Decode() // a stored object is valid
	if referring, ok := spec.(ReferringSpec); ok {
		return referring.References()
	}
	return nil
}

func credentialsNamed(names ...string) (ids []ObjectID) {
	for _, name := range names {
		if name != "" {
			ids = append(ids, ObjectID{KindCredential, name})
		}
	}
	return ids
}

// serversIn returns references of the given kind to the servers that patterns name.
func serversIn(kind string, patterns ...string) (ids []ObjectID) {
	for _, text := range patterns {
		switch on, err := ParseResource(text); {
		case err != nil:
		case on.Server != "" && on.OneServer():
			ids = append(ids, ObjectID{kind, on.Server})
		case on.What == PatternServer && !on.Prefix:
			ids = append(ids, ObjectID{kind, on.Name})
		}
	}
	return ids
}
