package api

// StaleHeader is "true" in the response of a controller without quorum. The response is made of that controller's copy
// of the site's records, which others may have changed since.
const StaleHeader = "Roost-Stale"
