package machines

import "slices"

// Drivers that many of the machines have.
const (
	ahci = "ata/ahci"
	nvme = "nvme/host/nvme"
	igb  = "net/ethernet/intel/igb/igb"
	igc  = "net/ethernet/intel/igc/igc"
	i40e = "net/ethernet/intel/i40e/i40e"
)

// fleet lists the machines.
func fleet() []machine { return slices.Concat(servers(), clusters(), boxes(), gateways(), virtual()) }

func servers() []machine {
	return []machine{{
		kind:   "Dell: volumes of two RAID controllers, virtual media, a management controller with a card on USB",
		vendor: "Dell Inc.", product: "PowerEdge R640", serial: "7C#QXP2", chassis: "7C#QXP2", shown: "7C#QXP2",
		uuid: "4c4c4544-0043-3#10-8051-b7c04f585032",
		disks: []disk{
			{name: "sda", driver: "scsi/megaraid/megaraid_sas", at: "pci0000:17/0000:18:00.0",
				unit: "0:2:0:0", gb: 7200,
				model: "PERC H740P Mini", serial: "00#b2c3d4e5f607182700d0946606f0d6d",
				wwn:   "naa.6d0946606f0d00002718f6e5d4c3b2a#",
				names: []string{"scsi-36d0946606f0d00002718f6e5d4c3b2a#", "wwn-0x6d0946606f0d00002718f6e5d4c3b2a#"}},
			{name: "sdb", driver: ahci, at: "pci0000:d7/0000:d8:00.0/ata9", unit: "9:0:0:0", gb: 240,
				model: "DELLBOSS VD", serial: "a#dcb5a0f4f70010", names: []string{"ata-DELLBOSS_VD_a#dcb5a0f4f70010"}},
			{name: "sdc", driver: "usb/storage/usb-storage", at: "pci0000:00/0000:00:14.0/usb1/1-14/1-14.3/1-14.3:1.0",
				unit: "10:0:0:0", model: "Virtual Floppy", removable: true,
				names: []string{"usb-iDRAC_Virtual_Floppy_20120731-0:0"}},
		},
		ports: []port{
			{name: "eno1", driver: i40e, at: "pci0000:17/0000:19:00.0", mac: "e4:43:4b:00:0#:10"},
			{name: "eno2", driver: i40e, at: "pci0000:17/0000:19:00.1", mac: "e4:43:4b:00:0#:11"},
			{
				name: "idrac", driver: "net/usb/cdc_ether", at: "pci0000:00/0000:00:14.0/usb1/1-14/1-14.4/1-14.4:1.0",
				mac: "d0:94:66:00:00:99",
			},
		},
		root: "/dev/disk/by-id/ata-DELLBOSS_VD_a#dcb5a0f4f70010", storage: 7440,
	}, {
		kind:   "HPE: volumes that have the serial number of their controller",
		vendor: "HPE", product: "ProLiant DL360 Gen10", serial: "CZJ84#01XQ", chassis: "CZJ84#01XQ",
		shown: "CZJ84#01XQ",
		uuid:  "39373638-3935-5a43-4a38-343#30315851",
		disks: []disk{
			{name: "sda", driver: "scsi/smartpqi/smartpqi", at: "pci0000:5b/0000:5c:00.0", unit: "0:1:0:0", gb: 300,
				model: "LOGICAL VOLUME", serial: "PEYHC0#RHB1234", wwn: "naa.600508b1001c0000000000000000a00#",
				names: []string{"scsi-3600508b1001c0000000000000000a00#", "wwn-0x600508b1001c0000000000000000a00#"}},
			{name: "sdb", driver: "scsi/smartpqi/smartpqi", at: "pci0000:5b/0000:5c:00.0", unit: "0:1:0:1", gb: 1800,
				model: "LOGICAL VOLUME", serial: "PEYHC0#RHB1234", wwn: "naa.600508b1001c0000000000000000b00#",
				names: []string{"scsi-3600508b1001c0000000000000000b00#", "wwn-0x600508b1001c0000000000000000b00#"}},
		},
		ports: []port{{name: "eno1", driver: "net/ethernet/broadcom/tg3", at: "pci0000:00/0000:02:00.0",
			mac: "20:67:7c:00:0#:10"}},
		root: "/dev/disk/by-id/wwn-0x600508b1001c0000000000000000a00#", storage: 2100,
	}, {
		kind:   "Lenovo: the type in the name, a card of the management controller with an address made up",
		vendor: "Lenovo", product: "ThinkSystem SR650 -[7X06CTO1WW]-", version: "07", serial: "J10#5EKT",
		shown: "J10#5EKT",
		uuid:  "77c5509#-f674-11e7-8887-7ed30aec595f",
		disks: []disk{{name: "sda", driver: ahci, at: "pci0000:00/0000:01:00.0/ata9", unit: "8:0:0:0", gb: 128,
			model: "ThinkSystem M.2 VD", serial: "6d0#78c100000010",
			names: []string{"ata-ThinkSystem_M.2_VD_6d0#78c100000010"}}},
		ports: []port{
			{name: "eno1", driver: i40e, at: "pci0000:5d/0000:5e:00.0", mac: "08:94:ef:00:0#:10"},
			{
				name: "usb0", driver: "net/usb/cdc_ether", at: "pci0000:00/0000:00:14.0/usb1/1-5/1-5:1.0",
				mac: "7e:d3:0a:ec:59:5f",
			},
		},
		root: "/dev/disk/by-id/ata-ThinkSystem_M.2_VD_6d0#78c100000010", storage: 128,
	}, {
		kind:   "Supermicro: fillers, a UUID that ends in the MAC address, a SATA module, NVMe disks that could have two controllers",
		vendor: "Supermicro", product: "Super Server", version: "0123456789", serial: "0123456789",
		chassis: "0123456789",
		asset:   "To be filled by O.E.M.", uuid: "00000000-0000-0000-0000-ac1f6b000#10",
		disks: []disk{
			{name: "nvme0n1", driver: nvme, at: "pci0000:3a/0000:3b:00.0", gb: 1920, several: true,
				model:  "SAMSUNG MZWLJ1T9HBJR-00007",
				serial: "S55KNE0R#00123", wwn: "eui.3555#30520001230025384500000001",
				names: []string{"nvme-SAMSUNG_MZWLJ1T9HBJR-00007_S55KNE0R#00123",
					"nvme-eui.3555#30520001230025384500000001"}},
			{name: "sda", driver: ahci, at: "pci0000:00/0000:00:17.0/ata5", unit: "4:0:0:0", gb: 32,
				model: "SuperMicro SSD", serial: "SMC0515D9#718AAA0001", wwn: "naa.5002b2a2000000#0",
				names: []string{"ata-SuperMicro_SSD_SMC0515D9#718AAA0001", "wwn-0x5002b2a2000000#0"}},
		},
		ports: []port{
			{
				name: "eno1", driver: "net/ethernet/intel/ixgbe/ixgbe", at: "pci0000:17/0000:18:00.0",
				mac: "ac:1f:6b:00:0#:10",
			},
			{
				name: "enxbe3af2b6059f", driver: "net/usb/rndis_host", at: "pci0000:00/0000:00:14.0/usb1/1-10/1-10:1.0",
				mac: "be:3a:f2:b6:05:9f",
			},
		},
		root: "/dev/disk/by-id/wwn-0x5002b2a2000000#0", storage: 1952,
	}, {
		kind:   "Dell: SAS disks with two ports, each a disk to the kernel",
		vendor: "Dell Inc.", product: "PowerEdge R630", serial: "9K#2VD2", shown: "9K#2VD2",
		uuid: "4c4c4544-004b-3#10-8032-b9c04f564432",
		disks: []disk{
			sas("sda", "0:0:0:0", 300, "5000c50000000#00"), sas("sdb", "0:0:1:0", 600, "5000c50000001#00"),
			sas("sdc", "0:0:2:0", 300, "5000c50000000#00"), sas("sdd", "0:0:3:0", 600, "5000c50000001#00"),
		},
		ports: []port{{name: "eno1", driver: "net/ethernet/broadcom/tg3", at: "pci0000:00/0000:01:00.0",
			mac: "18:66:da:00:0#:10"}},
		root: "/dev/disk/by-id/wwn-0x5000c50000000#00", storage: 900,
	}}
}

// clusters are servers that share storage or hold much of it, and one that is in service.
func clusters() []machine {
	return []machine{{
		kind:   "Fujitsu: a small disk in a storage network, by two ways",
		vendor: "FUJITSU", product: "PRIMERGY RX2530 M4", version: "GS01", serial: "YLNT0#0123", chassis: "YLNT0#0123",
		shown: "YLNT0#0123",
		asset: "System Asset Tag", uuid: "5a9b6d#0-1111-e811-a2a1-901b0e000000",
		disks: []disk{
			san("sda", "pci0000:5d/0000:5e:00.0", "1:0:0:1"), san("sdb", "pci0000:5d/0000:5e:00.1", "2:0:0:1"),
			{name: "sdc", driver: "scsi/megaraid/megaraid_sas", at: "pci0000:17/0000:18:00.0", unit: "0:2:0:0", gb: 480,
				model: "PRAID CP400i", serial: "00#0abcd", wwn: "naa.6003005700000000000000000000000#",
				names: []string{"scsi-36003005700000000000000000000000#", "wwn-0x6003005700000000000000000000000#"}},
		},
		ports: []port{{name: "eno1", driver: i40e, at: "pci0000:5d/0000:3d:00.0", mac: "90:1b:0e:00:0#:10"}},
		root:  "/dev/disk/by-id/wwn-0x6003005700000000000000000000000#", storage: 480,
	}, {
		kind:   "Cisco: a volume on SD cards, on USB, and cards of its own make",
		vendor: "Cisco Systems Inc", product: "UCSC-C220-M5SX", version: "A0", serial: "WZP22#01ABC",
		shown: "WZP22#01ABC",
		uuid:  "0a1b2c3#-4d5e-0000-0000-70df2f000000",
		disks: []disk{
			{name: "sda", driver: "usb/storage/usb-storage", at: "pci0000:00/0000:00:14.0/usb1/1-6/1-6:1.0",
				unit: "6:0:0:0", gb: 32,
				model: "HV", removable: true, names: []string{"usb-CiscoVD_Hypervisor_0000000000-0:0"}},
			{name: "sdb", driver: "scsi/megaraid/megaraid_sas", at: "pci0000:17/0000:18:00.0", unit: "0:2:0:0", gb: 960,
				model: "UCSC-RAID-M5HD", serial: "00#0ef01", wwn: "naa.6cc167e900000000000000000000000#",
				names: []string{"scsi-36cc167e900000000000000000000000#", "wwn-0x6cc167e900000000000000000000000#"}},
		},
		ports: []port{{name: "eno5", driver: "net/ethernet/cisco/enic/enic", at: "pci0000:5d/0000:62:00.0",
			mac: "70:df:2f:00:0#:10"}},
		root: "/dev/disk/by-id/wwn-0x6cc167e900000000000000000000000#", storage: 960,
	}, {
		kind:   "Gigabyte: memory that keeps its contents, smaller than the disk; a factory UUID",
		vendor: "GIGABYTE", product: "R282-Z93-00", version: "0100", serial: "01234567890123456789AB",
		chassis: "GJG8N#912A0014",
		uuid:    "03000200-0400-0500-0006-000700080009", shown: "01234567890123456789AB",
		disks: []disk{
			{name: "pmem0", driver: "nvdimm/nd_pmem",
				at: "LNXSYSTM:00/LNXSYBUS:00/ACPI0012:00/ndbus0/region0/namespace0.0", gb: 126,
				names: []string{"pmem-0a1b2c3d-0000-0000-0000-00000000000#"}},
			{name: "nvme0n1", driver: nvme, at: "pci0000:40/0000:41:00.0", gb: 960, model: "Micron_7450_MTFDKBA960TFR",
				serial: "2234#E5A",
				wwn:    "eui.000000000000000100a0752#34e50000",
				names: []string{"nvme-Micron_7450_MTFDKBA960TFR_2234#E5A",
					"nvme-eui.000000000000000100a0752#34e50000"}},
		},
		ports: []port{{name: "eno1np0", driver: "net/ethernet/broadcom/bnxt/bnxt_en", at: "pci0000:60/0000:61:00.0",
			mac:  "b4:2e:99:00:0#:10",
			more: map[string]string{"phys_port_name": "p0"}}},
		root: "/dev/disk/by-id/nvme-eui.000000000000000100a0752#34e50000", storage: 1086,
	}, {
		kind:   "a server of a reseller: SSDs of one batch with one World Wide Name",
		vendor: "To Be Filled By O.E.M.", product: "To Be Filled By O.E.M.", serial: "To Be Filled By O.E.M.",
		uuid: "00000000-0000-0000-0000-000000000000",
		disks: []disk{
			sameName("sda", "ata1", "0:0:0:0", "TPBF230#0012340001"),
			sameName("sdb", "ata2", "1:0:0:0", "TPBF230#0012340002"),
		},
		ports: []port{{name: "enp3s0", driver: igb, at: "pci0000:00/0000:03:00.0", mac: "d0:50:99:00:0#:10"}},
		root:  "/dev/disk/by-id/ata-TEAM_T2534TB_TPBF230#0012340001", storage: 8000,
	}, {
		kind:   "a server in service: virtual functions, a bond, volumes of pods",
		vendor: "Intel Corporation", product: "S2600WFT", version: "....................", serial: "............",
		chassis: "..................",
		uuid:    "f7a2c5#0-1111-e811-906e-00163566263e",
		disks: []disk{
			{name: "nvme0n1", driver: nvme, at: "pci0000:5d/0000:5d:05.5/pci10000:00/10000:00:02.0/10000:01:00.0",
				gb: 1000, several: true,
				model: "INTEL SSDPE2KX010T8", serial: "PHLJ9#400001P0FGN", wwn: "eui.01000000010000005cd2e4#0000001",
				names: []string{"nvme-INTEL_SSDPE2KX010T8_PHLJ9#400001P0FGN",
					"nvme-eui.01000000010000005cd2e4#0000001"}},
			{name: "rbd0", driver: "block/rbd", at: "rbd/0", gb: 10},
			{
				name: "sda", driver: "scsi/iscsi_tcp", at: "platform/host9/session1", unit: "9:0:0:1", gb: 20,
				model: "VIRTUAL-DISK", serial: "beaf11",
			},
		},
		ports: []port{
			{name: "eno1", driver: i40e, at: "pci0000:17/0000:18:00.0", mac: "a4:bf:01:00:0#:10",
				more: map[string]string{"bonding_slave/perm_hwaddr": "a4:bf:01:00:0#:10"}},
			{name: "eno2", driver: i40e, at: "pci0000:17/0000:18:00.1", mac: "a4:bf:01:00:0#:10",
				more: map[string]string{"bonding_slave/perm_hwaddr": "a4:bf:01:00:0#:11"}},
			{name: "eno1v0", driver: "net/ethernet/intel/iavf/iavf", at: "pci0000:17/0000:18:02.0",
				mac:  "02:00:00:00:00:01",
				more: map[string]string{"../../physfn/class": "0x020000"}},
			{name: "eth0", driver: "net/ethernet/mellanox/mlx5/core/mlx5_core", at: "pci0000:17/0000:19:00.0",
				mac:  "02:00:00:00:00:02",
				more: map[string]string{"phys_port_name": "pf0vf1"}},
		},
		root: "/dev/disk/by-id/nvme-eui.01000000010000005cd2e4#0000001", storage: 1000,
	}}
}

// sas is a disk behind a plain SAS controller, with one of its ports.
func sas(name, unit string, gb int, wwn string) disk {
	return disk{name: name, driver: "scsi/mpt3sas/mpt3sas", at: "pci0000:00/0000:03:00.0", unit: unit,
		gb: gb, model: "ST300MM0048",
		serial: "W0K" + wwn[9:], wwn: "naa." + wwn, names: []string{"scsi-3" + wwn, "wwn-0x" + wwn}}
}

// san is a disk in a storage network, by one of the ways to it.
func san(name, at, unit string) disk {
	return disk{name: name, driver: "scsi/qla2xxx/qla2xxx", at: at + "/rport-1:0-0", unit: unit,
		gb: 50, model: "ETERNUS_DXL",
		serial: "4616#1", wwn: "naa.600000e00d00000000004616#0010000",
		names: []string{"scsi-3600000e00d00000000004616#0010000", "wwn-0x600000e00d00000000004616#0010000"}}
}

// sameName is a SATA disk whose maker gave all the same World Wide Name.
func sameName(name, ata, unit, serial string) disk {
	return disk{name: name, driver: ahci, at: "pci0000:00/0000:00:17.0/" + ata, unit: unit,
		gb: 4000, model: "TEAM T2534TB",
		serial: serial, wwn: "naa.0000000000000000", names: []string{"ata-TEAM_T2534TB_" + serial,
			"wwn-0x0000000000000000"}}
}
