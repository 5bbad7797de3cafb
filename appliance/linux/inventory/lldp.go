package inventory

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"strings"
	"time"
	"unicode"

	"roost/appliance/api"
)

// AddNeighbors sets the LLDP neighbor of each NIC for which the running systemd-networkd has one.
func AddNeighbors(nics []api.NIC) {
	conn, err := net.DialTimeout("unix", "/run/systemd/netif/io.systemd.Network", time.Second)
	if err != nil {
		return
	}
	defer conn.Close()
	conn.SetDeadline(time.Now().Add(2 * time.Second))
	if _, err := io.WriteString(conn, `{"method":"io.systemd.Network.GetLLDPNeighbors"}`+"\x00"); err != nil {
		return
	}
	neighbors := parseNeighbors(io.LimitReader(conn, 4<<20))
	for i := range nics {
		nics[i].Neighbour = neighbors[nics[i].Name]
	}
}

// parseNeighbors decodes the Varlink reply, and returns one neighbor for each interface. Any device on the link chooses
// these texts, so they are shortened and made printable.
func parseNeighbors(reply io.Reader) map[string]string {
	var message struct {
		Parameters struct {
			Neighbors []struct {
				InterfaceName string
				Neighbors     []struct{ ChassisID, PortID, SystemName string }
			}
		}
	}
	if json.NewDecoder(reply).Decode(&message) != nil {
		return nil
	}
	out := map[string]string{}
	for _, link := range message.Parameters.Neighbors {
		for _, n := range link.Neighbors {
			text := strings.Map(func(r rune) rune {
				if !unicode.IsPrint(r) {
					return '?'
				}
				return r
			}, fmt.Sprintf("%.64s %.40s", cmp.Or(n.SystemName, n.ChassisID), n.PortID))
			out[link.InterfaceName] = max(out[link.InterfaceName], text) // the same one in any order
		}
	}
	return out
}
