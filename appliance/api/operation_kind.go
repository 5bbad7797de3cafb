package api

import "slices"

// Kinds of operation, beside [RemoveHost] and [Upgrade].
const (
	OperationVM           = "vm"
	OperationImportImage  = "import-image"
	OperationBackup       = "backup"
	OperationSaveChanges  = "save-changes"
	OperationVerifyBackup = "verify-backup"
	OperationRestore      = "restore"
	OperationVerifySite   = "verify-site"
	OperationRepairVolume = "repair-volume"

	OperationUpdate       = "update"
	OperationStageRelease = "stage-release"
	OperationCampaign     = "campaign"

	OperationInstallHost = "install-host"
	OperationLockHost    = "lock-host"
	OperationRestartHost = "restart-host"
	OperationEncryptHost = "encrypt-host"

	OperationJoin             = "join"
	OperationMove             = "move"
	OperationReplicate        = "replicate"
	OperationRetireDisk       = "retire-disk"
	OperationRebuild          = "rebuild"
	OperationRepairCeph       = "repair-ceph"
	OperationRestoreOpenStack = "restore-openstack"
	OperationRotateSecrets    = "rotate-secrets"
)

// OperationKind declares who may see and cancel the operations of a kind.
type OperationKind struct {
	Name       string // value of [Operation].Kind
	ReadRole   string // least role that sees them
	CancelRole string // least role that may cancel one, in a step that allows it
}

// OperationKinds returns the kinds of a site's operations. A new kind needs a row here, and a value in the enum of
// [Operation].Kind. Its roles must be at least those of its own routes.
func OperationKinds() []OperationKind {
	const reader, operator, admin = "reader", "operator", "admin"
	return []OperationKind{
		{OperationVM, reader, operator},
		{OperationImportImage, reader, operator},
		{OperationBackup, reader, admin},
		{OperationSaveChanges, reader, admin},
		{OperationVerifyBackup, reader, admin},
		{OperationRestore, reader, admin},
		{OperationVerifySite, reader, operator},
		{OperationRepairVolume, operator, operator},

		{OperationUpdate, reader, operator},
		{OperationStageRelease, reader, operator},

		{OperationInstallHost, reader, operator},
		{OperationLockHost, reader, operator},
		{OperationRestartHost, reader, operator},
		{OperationEncryptHost, reader, admin},
		{RemoveHost, reader, operator},

		{OperationJoin, reader, admin},
		{OperationMove, reader, admin},
		{OperationReplicate, reader, admin},
		{OperationRetireDisk, reader, admin},
		{OperationRebuild, reader, admin},
		{OperationRepairCeph, reader, operator},
		{Upgrade, reader, operator},
		{OperationRestoreOpenStack, reader, admin},
		{OperationRotateSecrets, reader, admin},
	}
}

// OperationKindOf returns the declaration of a kind. Only admins see and cancel a kind that has none.
func OperationKindOf(name string) OperationKind {
	kinds := OperationKinds()
	if i := slices.IndexFunc(kinds, func(k OperationKind) bool { return k.Name == name }); i >= 0 {
		return kinds[i]
	}
	return OperationKind{Name: name, ReadRole: "admin", CancelRole: "admin"}
}
