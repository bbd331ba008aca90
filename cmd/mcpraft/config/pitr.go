package config

import "github.com/mcpraft/mcpraft/server/operations/archive"

// PITR configures log archiving for point-in-time recovery.
type PITR struct {
	Enabled       bool       `yaml:"enabled" help:"Archive every change to the backup destination, if a destination is set. Must be the same on every node."`
	WALArchive    WALArchive `yaml:"wal_archive" help:"Log archive settings. Compression and encryption follow the backup settings."`
	Retention     Duration   `yaml:"retention" min:"1h" max:"3650d" help:"How far back the cluster can be restored. mcpraft backup prune keeps the backups and log segments that this requires."`
	PointInterval Duration   `yaml:"point_interval" min:"1m" max:"1d" help:"Interval between the points that mcpraft pitr timeline shows. Any point in between can also be restored."`
}

// WALArchive configures when log segments are cut and what happens if they cannot be stored.
type WALArchive struct {
	Segment     Size     `yaml:"segment" min:"64KiB" max:"64MiB" help:"Archive a segment when its entries reach this size."`
	Flush       Duration `yaml:"flush" min:"1s" max:"1h" help:"Archive a segment when its oldest change reaches this age. This is roughly the maximum data loss if all nodes are lost."`
	SpoolMax    Size     `yaml:"spool_max" min:"64MiB" max:"1TiB" help:"Maximum size of this node's Raft log while the destination is unavailable. Keep this much disk space free."`
	OnSpoolFull string   `yaml:"on_spool_full" enum:"drop_and_rebase,alarm" help:"Action when the log reaches spool_max. drop_and_rebase: truncate the log, leaving a gap in the archive, and take a backup as soon as the destination is available. alarm: let the log grow until the disk is full."`
}

func defaultPITR() PITR {
	return PITR{
		Enabled: true,
		WALArchive: WALArchive{
			Segment: archive.DefaultSegmentBytes, Flush: Duration(archive.DefaultFlush),
			SpoolMax: archive.DefaultSpoolBytes, OnSpoolFull: "drop_and_rebase",
		},
		Retention:     Duration(archive.DefaultRetention),
		PointInterval: Duration(archive.DefaultPointInterval),
	}
}

func (l *loader) checkPITR() {
	if l.config.PITR.Enabled {
		l.needDestination("pitr.enabled")
	}
}

// ArchiveOptions returns the log archive options. Archiving is disabled if there is no backup
// destination.
func (c *Config) ArchiveOptions() archive.PITR {
	p := c.PITR
	return archive.PITR{
		Enabled: p.Enabled && c.Backup.Destination.Type != "none", SegmentBytes: p.WALArchive.Segment.Bytes(), Flush: p.WALArchive.Flush.Std(),
		SpoolBytes: p.WALArchive.SpoolMax.Bytes(), KeepSpool: p.WALArchive.OnSpoolFull == "alarm",
		Retention: p.Retention.Std(), PointInterval: p.PointInterval.Std(),
	}
}
