package probe

import (
	"fmt"
	"strings"
)

// smartAttribute is an ATA attribute. Vendors assign the IDs freely, so the name from smartctl's drive database
// (drivedb.h) identifies it.
type smartAttribute struct {
	ID         int
	Name       string
	Value      float64 // normalized
	WhenFailed string  `json:"when_failed"`
	Flags      struct{ Prefailure bool }
	Raw        struct {
		Value  float64
		String string
	}
}

// raw returns the first field of the raw value. Some disks pack several into it, as in "0/4711" or "8 (0 3)".
func (a *smartAttribute) raw() float64 {
	var n uint64
	if _, err := fmt.Sscan(a.Raw.String, &n); err != nil {
		return a.Raw.Value
	}
	return float64(n)
}

// badSectors returns the type of sectors that are bad now, if the attribute counts those. The drive database renames
// 197 and 198 where they mean something else, never decrease, or alternate between 0 and 1 on a healthy disk.
func (a *smartAttribute) badSectors() string {
	switch a.Name {
	case "Current_Pending_Sector", "Pending_Sector_Count":
		return "unreadable"
	case "Offline_Uncorrectable", "Offline_Scan_UNC_SectCt":
		return "uncorrectable"
	}
	return ""
}

// damage returns the type of damage that the attribute counts over the life of the disk, if any.
func (a *smartAttribute) damage() string {
	switch a.Name {
	case "Reallocated_Sector_Ct":
		return "reallocated sectors"
	case "Retired_Block_Count", "Retried_Blk_Ct", "Reallocate_NAND_Blk_Cnt", "Reallocated_Block_Count",
		"Realloc_Flash_Blocks_Ct", "New_Bad_Blk_Count", "New_Bad_Block_Count", "Later_Bad_Block", "Grown_Bad_Blocks",
		"Grown_Bad_Block_Ct", "Grown_Bad_Block_Count", "Grown_Failing_Block_Ct":
		return "retired blocks"
	case "Runtime_Bad_Block":
		if a.ID == 5 { // also the default name of 183, in which many disks count reductions of the link speed
			return "retired blocks"
		}
	case "Reported_Uncorrect", "Reported_Uncorr_Errors", "Reported_UE_Counts", "Uncorrectable_Error_Cnt",
		"Uncorrectable_ECC_Ct", "Uncor_Read_Error_Ct", "Total_Unc_NAND_Reads", "Total_Unc_Read_Failures":
		return "uncorrected errors"
	case "Total_Pending_Sectors", "Total_Offl_Uncorrectabl", "Uncorrectable_Sector_Ct", "Offline_UErr_Media_Scan":
		return "unreadable sectors"
	}
	return ""
}

// lifeLeft returns the percentage of the rated writes that remain, or 0 if the attribute does not measure that. family
// is the disk's entry in the drive database.
func (a *smartAttribute) lifeLeft(family string) float64 {
	// Silicon Motion and Phison controllers keep the normalized value at 100.
	if a.Value == 100 && (a.ID == 169 && a.Name == "Remaining_Lifetime_Perc" ||
		a.Name == "SSD_Life_Left" && strings.HasPrefix(family, "Phison")) {
		return a.raw()
	}
	switch a.Name {
	case "Wear_Leveling_Count", "Percent_Lifetime_Remain", "Remaining_Lifetime_Perc", "Percent_Life_Remaining",
		"Perc_Rated_Life_Remain", "Lifetime_Remaining%", "SSD_Life_Left_Perc":
		return a.Value
	case "Media_Wearout_Indicator":
		if a.ID == 233 { // attribute 230 of Western Digital has this name and counts up
			return a.Value
		}
	case "SSD_Life_Left", "Lifetime_Left", "Life_Remaining_Percent", "DriveLife_Remaining%", "Drive_Life_Remaining%",
		"PCT_Life_Remaining", "Remaining_Life", "SSD_Remaining_Life_Perc":
		if a.Raw.Value <= 100 { // some firmware has the percentage in the raw value, and counts the other up
			return max(a.Value, a.Raw.Value)
		}
		return a.Value
	case "Percent_Lifetime_Used", "Perc_Rated_Life_Used", "Percent_Life_Used", "Drive_Life_Used%", "DriveLife_Used%":
		return max(1, a.Value, 100-a.raw()) // both values must indicate wear
	}
	return 0
}
