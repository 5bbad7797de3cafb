package hub_test

import (
	"math/rand/v2"
	"testing"
	"time"
)

// TestRareSequences runs sequences of the model that have cut a site off, and that few seeds produce.
func TestRareSequences(t *testing.T) {
	const urls = "hub charter --yes --fleet-key fleet.key --url "
	move := func(m *model) {
		m.network.set("b.example", true)
		m.must(urls + "https://a.example,https://b.example")
		m.wait(6 * time.Minute)
		m.must(urls + "https://b.example")
	}
	for name, sequence := range map[string]func(*model){
		"an outage during the order that corrects a typo": func(m *model) {
			m.must("site config set dns=192.0.2.35 --site hub:shop-0")
			m.commits = append(m.commits, commit{"next.example", "dns: null"})
			m.apply("--select name=shop-0")
			m.wait(time.Minute)
			m.interruptHub(15 * time.Minute)
		},
		"an outage during the trial that the new URL needs": func(m *model) {
			m.must("site config set --site hub:shop-0", "hosts=198.51.100.11 b.example")
			move(m)
			m.wait(30 * time.Second)
			m.must("site config unset hosts --site hub:shop-0")
			m.wait(90 * time.Second) // the site has tested the URL, but not yet the settings
			m.interruptHub(15 * time.Minute)
		},
		"a move while a site is removed": func(m *model) {
			m.must("fleet remove shop-0 --yes")
			move(m)
			m.wait(20 * time.Minute)
			m.network.set("a.example", false)
		},
		"a restore of the hub before any site has the charter": func(m *model) {
			for _, s := range m.shops {
				s.power(false)
				m.must("fleet remove --yes " + s.Name)
			}
			m.backups = nil
			m.backUpHub()
			m.replaceFleetKey()
			m.restoreHub()
		},
	} {
		t.Run(name, func(t *testing.T) { runModel(t, rand.New(rand.NewPCG(1, 1)), sequence) })
	}
}
