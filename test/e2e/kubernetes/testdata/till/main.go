// Command till stands in for an application. It serves its version, its password and the sales in its volume.
package main

import (
	"fmt"
	"log"
	"net/http"
	"os"
	"time"
)

func main() {
	switch os.Getenv("MIGRATION") {
	case "works":
		return
	case "fails":
		os.Exit(3)
	case "hangs":
		time.Sleep(time.Hour)
	}
	http.HandleFunc("/state", func(w http.ResponseWriter, _ *http.Request) {
		version, _ := os.ReadFile("/version")
		sales, _ := os.ReadDir("/data/sales")
		fmt.Fprintf(w, "version %s, password %s, sales %d", version, os.Getenv("PASSWORD"), len(sales))
	})
	http.HandleFunc("/sell", func(w http.ResponseWriter, _ *http.Request) {
		if err := os.MkdirAll(fmt.Sprint("/data/sales/", time.Now().UnixNano()), 0o700); err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
		}
		if dir, err := os.Open("/data/sales"); err == nil {
			dir.Sync()
			dir.Close()
		}
	})
	log.Fatal(http.ListenAndServe(":8080", nil))
}
