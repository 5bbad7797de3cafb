// Standin replaces both programs of the example chart. It responds with the file /version, and is unhealthy if that
// says broken. With an argument, it is the probe of the database, and succeeds.
package main

import (
	"log"
	"net/http"
	"os"
)

func main() {
	if len(os.Args) > 1 {
		return
	}
	version, err := os.ReadFile("/version")
	if err != nil {
		log.Fatal(err)
	}
	log.Fatal(http.ListenAndServe(":8080", http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if string(version) == "broken" {
			w.WriteHeader(http.StatusInternalServerError)
		}
		w.Write(version)
	})))
}
