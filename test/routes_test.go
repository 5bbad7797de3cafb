package test

import (
	"encoding/json"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
)

// pathClasses lists the operations of an API by what they can do to the path from the hub to a site.
type pathClasses struct {
	// It can cut the path. The site confirms it over a new connection, or undoes it: see appliance/fleet/trial.go for
	// settings, and the gate hub:link for releases.
	trial string
	// It can cut the path, and only direct access undoes that. The value is the verb with the flag that it then needs.
	flag map[string]string
	// It cuts nothing off, or only until a restart or a failover is over.
	harmless string
}

// routeClasses has the operations of the site and of the hub that can change something.
var routeClasses = map[string]pathClasses{
	"openapi.json": {
		trial: `
			applyOrder configureHost configureSite letHostFollowItsSite restoreSite resumeUpdate
			restoreHostConfig returnToConfigurationOfSite startUpdate`,
		flag: map[string]string{
			"continueUpdateDespiteAlarms": "update resume --despite",
			"fenceHost":                   "host fence --force",
			"joinFleet":                   "site join --force",
			"leaveFleet":                  "site leave --yes",
			"moveToFleet":                 "site join --force", // to withdraw reach or people; otherwise it is a trial
			"reinstallHost":               "host reinstall --force",
			"resetHost":                   "host reset --force",
			"shutDownHost":                "host shutdown --force",
			"shutDownSite":                "site shutdown --force",
			"switchPower":                 "host power --force",
		},
		harmless: `
			abortUpdate acknowledgeAlarm approveHost askARestoredSiteToTakeThisHostBack
			askForAPlaceAmongTheSite'sControllers checkBMC chooseReleaseForNewMachines clearAlarmThatAnOperatorRaised
			clearFailuresOfHost clearServiceGroup discardStaging drainOrForgetHost endSession forgetHost
			getAccessToComponent handOverSite installCertificateOfConsole joinComponent letABrowserSignInToTheConsole
			lockHost moveServiceGroup pauseServiceGroup pauseUpdate planConfigurationOfSite planHostConfig
			planHostConfigRestore planHostFollow planOpenStackRestore planReturnToConfigurationOfSite planSiteRestore
			pollOrders pruneReleases raiseAlarm raiseFullRatioOfCeph readJournalOfHost rebuildMonitorsOfCeph
			registerBMC removeBMC removeCertificateOfConsole removeOperator removeReceiver renewCertificate
			renewControllerAuthority renewOwnCertificate repairCeph repairVolume reportAnUnknownMachine reportBMC
			reportTheHost'sStatusAndGetItsOrders reportWhatProgramsOnTheHostLogged reportWhatTheHostFindsWrong
			restartHost restartServiceGroup restoreOpenStack resumeServiceGroup rollBackHost sendJournal setOperator
			setReceiver shelveAlarm skipUpdateWait stageRelease startServiceGroup stopServiceGroup testReceiver
			claimVMs moveDisksOfHost rotateCredentials rotateSecrets dismissSecretExposures
			deleteRegistryImage addVMImage removeVMImage writeVMImage revokeReleaseKey trustReleaseKey
			changeEncryptionOfHost readRecoveryKeysOfHost recoverHost storeRecoveryKeys
			addDiskToVM addNICToVM cancelVMOperation createVM deleteSnapshotOfVM deleteVM migrateVM
			removeDiskOfVM removeNICOfVM resizeVM restartVM revertVM startVM stopVM takeSnapshotOfVM powerOffVM
			commitVMImport importVM writeChunkOfImportedDisk backUpData restoreData verifyDataBackups
			rollBackApplication retryApplication restoreApplication
			forgetDamagedDataBackups pingFromHost capturePackets openShell readShellRecordings
			openTunnelToBMC openTunnelToOpenStack openTunnelToService openTunnelToVM
			cancelBackupJob undoUpdate unlockHost unshelveAlarm upgradeCeph uploadDisks uploadOpenStackDump verifySite
			writeToTheEventLog setUpBackups createRecoveryKit recoverQuorum reportSightings cancelOperation`,
	},
	"hub-openapi.json": {
		trial: `
			beginTask resumeCampaign startCampaign startUpload`,
		flag: map[string]string{
			"removeSite":       "fleet remove --yes",
			"replaceCharter":   "hub charter --force",
			"replaceDocuments": "hub charter --force",
		},
		harmless: `
			announceMachine awaitCall callMachine
			abortCampaign acknowledgeAlarm answerCall callSite importReport issueTicket labelSite pauseCampaign
			removeReceiver removeRelease report requestDelta resetRetired returnDocuments sendHeartbeat setReceiver
			shelveAlarm skipSites testReceiver uploadBackup cancelOperation endSession unshelveAlarm uploadOrders
			answerDiagnosticCall sendDiagnosticHeartbeat removeApplicationPackage`,
	},
}

// TestRouteClasses makes each new route choose a class. It reads the reference, which another test keeps current.
func TestRouteClasses(t *testing.T) {
	commands, err := os.ReadFile("../docs/reference/cli.md")
	if err != nil {
		t.Fatal(err)
	}
	for file, classes := range routeClasses {
		listed := slices.AppendSeq(strings.Fields(classes.trial+" "+classes.harmless), maps.Keys(classes.flag))
		for _, id := range mutatingOperations(t, file) {
			if i := slices.Index(listed, id); i >= 0 {
				listed = slices.Delete(listed, i, i+1)
			} else {
				t.Errorf("%s: can %s cut the path to a site? Add it to a class in routeClasses", file, id)
			}
		}
		if len(listed) > 0 {
			t.Errorf("%s: these are no mutating operations, or are in two classes: %v", file, listed)
		}
		for id, line := range classes.flag {
			verb, flag, _ := strings.Cut(line, " --")
			_, section, _ := strings.Cut(string(commands), "# roost "+verb+"\n")
			section, _, _ = strings.Cut(section, "\n#")
			if !strings.Contains(section, "| `--"+flag) {
				t.Errorf("%s: roost %s has no flag --%s", id, verb, flag)
			}
		}
	}
}

func mutatingOperations(t *testing.T, file string) (ids []string) {
	t.Helper()
	var document struct {
		Paths map[string]map[string]json.RawMessage
	}
	text, err := os.ReadFile("../docs/reference/" + file)
	if err == nil {
		err = json.Unmarshal(text, &document)
	}
	for _, methods := range document.Paths {
		for _, method := range []string{"post", "put", "patch", "delete"} {
			var operation struct{ OperationID string }
			if methods[method] != nil && err == nil {
				err = json.Unmarshal(methods[method], &operation)
				ids = append(ids, operation.OperationID)
			}
		}
	}
	if err != nil {
		t.Fatal(err)
	}
	return ids
}
