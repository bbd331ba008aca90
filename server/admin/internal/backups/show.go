package backups

import (
	"fmt"
	"strings"

	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/operations/archive"
	"github.com/mcpraft/mcpraft/snapshot"
	"github.com/mcpraft/mcpraft/snapshot/recovery"
)

// ShowBackups converts backups to their API form.
func ShowBackups(list []snapshot.Backup) adminapi.Page[adminapi.Backup] {
	page := adminapi.Page[adminapi.Backup]{Items: []adminapi.Backup{}}
	for _, b := range list {
		page.Items = append(page.Items, ShowBackup(b))
	}
	return page
}

// ShowPoints converts timeline points to their API form.
func ShowPoints(points []archive.Point) adminapi.Page[adminapi.PITRPoint] {
	page := adminapi.Page[adminapi.PITRPoint]{Items: []adminapi.PITRPoint{}}
	for _, p := range points {
		page.Items = append(page.Items, adminapi.PITRPoint{
			At: at(p.LogTime), Timeline: p.Timeline.String(), Index: p.Index, Kind: string(p.Kind), Name: p.Name, Last: p.Last,
		})
	}
	return page
}

// ShowChanges converts archived changes to timeline points.
func ShowChanges(changes []recovery.Change) adminapi.Page[adminapi.PITRPoint] {
	page := adminapi.Page[adminapi.PITRPoint]{Items: []adminapi.PITRPoint{}}
	for _, c := range changes {
		what, names := c.Command, c.Removed
		if names == nil {
			names = c.Records
		}
		switch n := len(names); {
		case n > operation.MaxNamed:
			what += fmt.Sprintf(" %s and %d more", strings.Join(names[:operation.MaxNamed], ", "), n-operation.MaxNamed)
		case n > 0:
			what += " " + strings.Join(names, ", ")
		case c.Count > 1:
			what = fmt.Sprintf("%d %s", c.Count, c.Command)
		}
		page.Items = append(page.Items, adminapi.PITRPoint{
			At: c.LogTime.Time().Format("2006-01-02T15:04:05.000Z07:00"), Timeline: c.Timeline.String(), Index: c.Index, Kind: "change", Name: what, By: c.By.String(),
		})
	}
	return page
}

// ShowGaps converts the ranges that cannot be restored to their API form.
func ShowGaps(gaps []archive.Gap) adminapi.Page[adminapi.PITRGap] {
	page := adminapi.Page[adminapi.PITRGap]{Items: []adminapi.PITRGap{}}
	for _, g := range gaps {
		page.Items = append(page.Items, adminapi.PITRGap{
			Timeline: g.Timeline.String(), First: g.First, Last: g.Last, Reason: g.Reason(), Text: g.String(),
		})
	}
	return page
}

// ShowVerification converts the result of an archive verification to its API form.
func ShowVerification(v archive.Verification) adminapi.PITRVerification {
	shown := adminapi.PITRVerification{Segments: v.Segments, Entries: v.Entries, Bytes: v.Bytes, Damage: []adminapi.PITRDamage{}, Gaps: ShowGaps(v.Gaps).Items}
	for _, d := range v.Damage {
		shown.Damage = append(shown.Damage, adminapi.PITRDamage{Object: d.Object, Problem: d.Problem, Hint: d.Hint})
	}
	for _, u := range v.Unopened {
		shown.Unopened = append(shown.Unopened, adminapi.PITRUnopened{Timeline: u.Timeline.String(), First: u.First, Last: u.Last, Segments: u.Segments, Keys: u.Keys})
	}
	return shown
}
