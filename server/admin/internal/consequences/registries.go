package consequences

import (
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/admin/internal/objects"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

func (c *comparison) compareSource(object *change) error {
	before, err := sourceInEffect(object.Name, object.before)
	if err != nil {
		return err
	}
	after, err := sourceInEffect(object.Name, object.after)
	if err != nil {
		return err
	}
	// The result must not depend on settings that the caller is not allowed to see.
	wasPublic := object.readable && isPublic(before)
	wasDisabled := object.readable && before.Disabled
	switch {
	case isPublic(after) && !wasPublic:
		c.add(adminapi.EffectOther, object.ObjectID, "searches and update checks go to the public registry at %s", record.OfficialSourceURL)
	case after.Disabled && !wasDisabled:
		c.add(adminapi.EffectOther, object.ObjectID, "searches and update checks no longer use source %s", object.Name)
	}
	return nil
}

// sourceInEffect returns the settings of a source. Without an object, only the predefined source is enabled.
func sourceInEffect(name string, stored *objects.Stored) (record.Source, error) {
	switch {
	case stored != nil:
		return specOf[record.Source](stored)
	case name == record.OfficialSource:
		return record.Source{URL: record.OfficialSourceURL}, nil
	}
	return record.Source{Disabled: true}, nil
}

func isPublic(s record.Source) bool { return !s.Disabled && s.URL == record.OfficialSourceURL }

func (c *comparison) compareListing(object *change) {
	if object.after == nil {
		c.add(adminapi.EffectOther, object.ObjectID, "listing %s no longer appears in the registry and the portal", object.Name)
	}
}
