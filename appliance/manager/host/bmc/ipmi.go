package bmc

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	ipmi "github.com/bougou/go-ipmi/pkg/client"
	"github.com/bougou/go-ipmi/pkg/command/chassis"
	"github.com/bougou/go-ipmi/pkg/types"
	"github.com/google/uuid"

	"roost/appliance/api"
)

// ipmiDevice is an IPMI 2.0 session, or the in-band interface.
type ipmiDevice struct{ client *ipmi.Client }

// contain turns a panic of go-ipmi, whose parsers trust the lengths in a response, into an error.
func contain(err *error) {
	if cause := recover(); cause != nil {
		*err = fmt.Errorf("the BMC's response is malformed: %v", cause)
	}
}

// openIPMI names the cipher suite. Otherwise go-ipmi tries a wrong password with six, which can lock the account.
func openIPMI(ctx context.Context, dialer *net.Dialer, t *target) (device, identity, error) {
	negotiate := t.bmc.CipherSuite == 0
	if negotiate {
		t.bmc.CipherSuite = 17
	}
	d, err := login(ctx, dialer, t, types.PrivilegeLevelOperator)
	if negotiate && stateOf(err) == api.BMCUnreachable {
		t.bmc.CipherSuite = 3
		d, err = login(ctx, dialer, t, types.PrivilegeLevelOperator)
	}
	if err != nil {
		return nil, identity{}, err
	}
	id, err := d.identity(ctx)
	if err == nil {
		err = t.verify(id)
	}
	if err != nil {
		d.close()
		return nil, id, err
	}
	return d, id, nil
}

func login(ctx context.Context, dialer *net.Dialer, t *target, level types.PrivilegeLevel) (_ *ipmiDevice, err error) {
	defer contain(&err)
	client, err := ipmi.NewClient("", 0, t.bmc.User, t.password)
	if err != nil {
		return nil, err
	}
	conn, err := dialer.DialContext(ctx, "udp", strings.TrimPrefix(t.bmc.Address, "ipmi://"))
	if err != nil {
		return nil, err
	}
	socket := &sessionSocket{Conn: conn, client: client}
	client.WithUDPProxy(socket).WithTimeout(requestTimeout / 5).WithRetry(4).WithMaxPrivilegeLevel(level)
	if err = client.WithCipherSuiteID(types.CipherSuiteID(t.bmc.CipherSuite)).Connect(ctx); err == nil {
		socket.established.Store(true)
		return &ipmiDevice{client}, nil
	}
	conn.Close()
	// Connect keeps only the text of these causes.
	if text := err.Error(); strings.Contains(text, ipmi.ErrRAKPAuthentication.Error()) ||
		strings.Contains(text, "Unauthorized") {
		err = errDenied()
	}
	return nil, err
}

// sessionSocket drops the datagrams that go-ipmi must not see. It would accept a plaintext response within a session,
// and it parses datagrams in a goroutine of its own, where a panic would end the process.
type sessionSocket struct {
	net.Conn
	client      *ipmi.Client
	established atomic.Bool
}

// Dial implements the proxy interface of go-ipmi.
func (s *sessionSocket) Dial(_, _ string) (net.Conn, error) { return s, nil }

func (s *sessionSocket) Read(b []byte) (int, error) {
	for {
		if n, err := s.Conn.Read(b); err != nil || s.check(b[:n]) == nil {
			return n, err
		}
	}
}

func (s *sessionSocket) check(datagram []byte) (err error) {
	defer contain(&err)
	const rmcpPlus, encryptedIPMI = 0x06, 0xc0 // IPMI 2.0, table 13-8
	if s.established.Load() && (len(datagram) < 6 || datagram[4] != rmcpPlus || datagram[5] != encryptedIPMI) {
		return errors.New("the datagram is not encrypted")
	}
	// Only a panic matters here: go-ipmi reports the errors when it parses the datagram again.
	_ = s.client.ParseRmcpResponse(context.Background(), slices.Clip(slices.Clone(datagram)), types.Command{},
		&ipmi.CommandRawResponse{})
	return nil
}

func (d *ipmiDevice) close() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	_ = d.client.Close(ctx) // the BMC ends an idle session itself
}

// hasCode reports whether the BMC responded with one of the completion codes (IPMI 2.0, table 5-2).
func hasCode(err error, codes ...types.CompletionCode) bool {
	response, ok := types.IsResponseError(err)
	return ok && slices.Contains(codes, response.CompletionCode())
}

// Completion codes.
const (
	invalidCommand = 0xc1
	notPresent     = 0xcb
	invalidField   = 0xcc
)

func (d *ipmiDevice) identity(ctx context.Context) (_ identity, err error) {
	defer contain(&err)
	guid, err := d.client.GetSystemGUID(ctx)
	if err != nil && !hasCode(err, invalidCommand) {
		return identity{}, err
	}
	var serial []byte
	fru, err := d.client.GetFRU(ctx, 0, "")
	if err == nil && fru.ProductInfoArea != nil {
		serial = fru.ProductInfoArea.SerialNumber
	}
	id := newIdentity(uuid.UUID(guid.GUID).String(), string(serial))
	if id.uuid != "" { // many boards have no valid FRU data
		err = ctx.Err()
	}
	return id, err
}

func (d *ipmiDevice) power(ctx context.Context) (_ api.Power, err error) {
	defer contain(&err)
	status, err := d.client.GetChassisStatus(ctx)
	if err != nil {
		return "", err
	}
	if status.PowerIsOn {
		return api.PowerOn, nil
	}
	return api.PowerOff, nil
}

func (d *ipmiDevice) setPower(ctx context.Context, want api.Power) error {
	control := chassis.ChassisControlPowerUp
	if want == api.PowerOff {
		control = chassis.ChassisControlPowerDown
	}
	_, err := d.client.ChassisControl(ctx, control)
	return err
}

func (d *ipmiDevice) bootFromNetwork(ctx context.Context) (err error) {
	defer contain(&err)
	if err := d.client.SetBootDevice(ctx, types.BootDeviceSelectorForcePXE, types.BIOSBootTypeEFI, false); err != nil {
		return err
	}
	var got types.BootOptionParam_BootFlags
	if err := d.client.GetSystemBootOptionsParamFor(ctx, &got); err != nil {
		return err
	}
	if got.BootDeviceSelector != types.BootDeviceSelectorForcePXE {
		return errBootIgnored
	}
	return nil
}
