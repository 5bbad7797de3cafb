package api

// Features in [Report].Supports that concern the settings of a host's operating system.
const (
	TimeZones     = "time-zones" // the release has tzdata
	PrecisionTime = "ptp"        // the release has linuxptp
	UPSDrivers    = "ups"        // the release has NUT
)
