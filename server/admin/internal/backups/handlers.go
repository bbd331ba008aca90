package backups

import (
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// Handlers holds the parts of a node that the operations use.
type Handlers struct {
	Backups    Backups
	Archive    Archive
	KeyManager KeyManager
	Rotation   Rotation
}

// New returns the Handlers of a node.
func New(backups Backups, archive Archive, keys KeyManager, rotation Rotation) *Handlers {
	return &Handlers{Backups: backups, Archive: archive, KeyManager: keys, Rotation: rotation}
}

// Routes returns the operations on backups, the log archive and keys.
func (h *Handlers) Routes() []*operation.Route {
	return []*operation.Route{
		operation.On(adminapi.OpBackups, h.backups).WithProgress(),
		operation.On(adminapi.OpBackup, h.backup).WithProgress(),
		operation.OnBody(adminapi.OpRunBackup, h.runBackup).WithProgress().Guarded(operation.ClusterWide),
		operation.On(adminapi.OpVerifyBackup, h.verifyBackup).WithProgress().Guarded(operation.Confined),
		operation.On(adminapi.OpHoldBackup, h.holdBackup).WithProgress().Guarded(operation.Confined),
		operation.On(adminapi.OpReleaseBackup, h.releaseBackup).WithProgress().Guarded(operation.Confined),
		operation.On(adminapi.OpBackupStatus, h.backupStatus).WithProgress(),
		operation.OnBody(adminapi.OpPruneBackups, h.pruneBackups).WithProgress().Guarded(operation.ClusterWide),
		operation.On(adminapi.OpTestDestination, h.testDestination).WithProgress().Guarded(operation.ClusterWide),

		operation.On(adminapi.OpPITR, h.pitr).WithProgress(),
		operation.OnBody(adminapi.OpPITRTimeline, h.pitrTimeline).WithProgress(),
		operation.OnBody(adminapi.OpPlanRestore, h.planRestore).WithProgress(),
		operation.On(adminapi.OpPITRGaps, h.pitrGaps).WithProgress(),
		operation.On(adminapi.OpVerifyPITR, h.verifyPITR).WithProgress().Guarded(operation.ClusterWide),
		operation.On(adminapi.OpFlushPITR, h.flushPITR).WithProgress().Guarded(operation.ClusterWide),
		operation.On(adminapi.OpPITRLabels, h.labels).WithProgress().WithTimeout(0),
		operation.OnBody(adminapi.OpLabelPITR, h.labelPITR).WithProgress().WithTimeout(0).Guarded(operation.Confined),
		operation.On(adminapi.OpRemovePITRLabel, h.removeLabel).WithProgress().WithTimeout(0).Guarded(operation.Confined),

		operation.On(adminapi.OpRotateKeys, h.rotateKeys).Guarded(operation.ClusterWide),
		operation.On(adminapi.OpKeys, h.keys).WithProgress(),
		operation.On(adminapi.OpTestKeys, h.testKeys).WithProgress(),
		operation.On(adminapi.OpSealedHeads, h.sealedHeads).WithProgress(),
		operation.OnBody(adminapi.OpNoteKit, h.recordKit).WithProgress().Guarded(operation.ClusterWide),
	}
}
