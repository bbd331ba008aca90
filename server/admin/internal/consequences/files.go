package consequences

import (
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// strandedFiles adds the files of an upstream, if the plan was rejected to protect them. No accepted plan
// loses files.
func (c *comparison) strandedFiles() error {
	alias := c.Draft.StrandedFiles()
	if alias == "" {
		return nil
	}
	id := record.ObjectID{Kind: record.KindUpstream, Name: alias}
	if !c.Call.AllowedAny(operation.UpstreamNamed(alias), adminapi.OpFiles) {
		c.add(adminapi.EffectFilesLost, id, "server %s has files that would be lost", alias)
		return nil
	}
	sizes, err := c.fileSizes(alias)
	if err != nil {
		return err
	}
	var owners items
	for files, err := range c.Base.AllFiles(0, alias, "") {
		switch {
		case err != nil:
			return err
		case files.Node == "":
			// They were discarded.
		case owners.isFull():
			owners.count++
		default:
			item := c.userItem(files.ID.User, "the files that all users share")
			item.Bytes = sizes[adminapi.FilesOf(&files).ID]
			owners.add(item)
		}
	}
	c.addItems(adminapi.EffectFilesLost, id, owners, "server %s has files that would be lost", alias)
	return nil
}

// fileSizes asks the nodes for the sizes of the first files of an upstream. The keys are as in Files.ID.
func (c *comparison) fileSizes(alias string) (map[string]*int64, error) {
	request := &adminapi.FilesRequest{Alias: alias, Limit: adminapi.MaxAffectedItems}
	result, _, err := c.Routes[adminapi.OpFiles.String()].Do(c.Ctx, c.Call, request)
	if err != nil {
		return nil, err
	}
	sizes := make(map[string]*int64)
	for _, files := range result.(adminapi.Page[adminapi.Files]).Items {
		if files.State != adminapi.FilesUnused {
			sizes[files.ID] = files.Bytes
		}
	}
	return sizes, nil
}
