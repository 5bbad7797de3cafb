package bmc

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"

	"github.com/bougou/go-ipmi/pkg/command/app"
	"github.com/bougou/go-ipmi/pkg/types"

	"roost/appliance/api"
)

const accountName = "roost"

// createAccount creates the user roost with the privilege Operator, or changes its password. It changes no other user,
// and enables no protocol.
func (d *ipmiDevice) createAccount(ctx context.Context) (_ *api.BMCAccess, err error) {
	defer contain(&err)
	channel, address, err := d.findChannel(ctx)
	if err != nil {
		return nil, err
	}
	slot, exists, err := d.findSlot(ctx, channel)
	if err == nil && !exists {
		_, err = d.client.SetUsername(ctx, slot, accountName)
	}
	password := newPassword()
	if err == nil {
		_, err = d.client.SetUserPassword(ctx, slot, password, false)
	}
	if err == nil {
		_, err = d.client.SetUserAccess(ctx, &app.SetUserAccessRequest{
			EnableChanging: true, EnableIPMIMessaging: true, ChannelNumber: channel, UserID: slot,
			MaxPrivLevel: uint8(types.PrivilegeLevelOperator),
		})
	}
	if err == nil {
		err = d.client.EnableUser(ctx, slot)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot create the user %s: %w", accountName, err)
	}
	return &api.BMCAccess{Address: address, User: accountName, Password: password}, nil
}

// newPassword returns 16 characters with 72 random bits. The prefix satisfies the complexity rules of BMCs.
func newPassword() string {
	var random [9]byte
	rand.Read(random[:])
	return "Rk7_" + base64.RawURLEncoding.EncodeToString(random[:])
}

// findChannel returns the first LAN channel that has an address.
func (d *ipmiDevice) findChannel(ctx context.Context) (channel uint8, address string, err error) {
	for channel = 1; channel <= 0x0b; channel++ {
		var ip types.LanConfigParam_IP
		info, err := d.client.GetChannelInfo(ctx, channel)
		if err == nil && info.ChannelMedium == types.ChannelMediumLAN &&
			d.client.GetLanConfigParamFor(ctx, channel, &ip) == nil &&
			!ip.IP.IsUnspecified() && !ip.IP.IsLinkLocalUnicast() {
			return channel, ip.IP.String(), nil
		}
	}
	return 0, "", errors.New("the BMC reports no IPv4 address")
}

// findSlot returns the slot of the user roost, or else the first one without a name. Slot 1 is the anonymous user.
func (d *ipmiDevice) findSlot(ctx context.Context, channel uint8) (free uint8, exists bool, err error) {
	limits, err := d.client.GetUserAccess(ctx, channel, 1)
	if err != nil {
		return 0, false, err
	}
	for slot := min(limits.MaxUsersIDCount, 63); slot > max(1, limits.FixedNameUseIDsCount); slot-- {
		switch user, err := d.client.GetUsername(ctx, slot); {
		case err != nil && !hasCode(err, invalidField): // the code of some BMCs for an empty slot
			return 0, false, err
		case user.Username == accountName:
			return slot, true, nil
		case user.Username == "":
			free = slot
		}
	}
	if free == 0 {
		return 0, false, errors.New("the BMC has no free slot")
	}
	return free, false, nil
}
