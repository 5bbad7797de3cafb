package machines

// boxes are small computers for desks and shelves.
func boxes() []machine {
	return []machine{{
		kind:   "Intel NUC: an SD card in the reader, smaller than the disk",
		vendor: "Intel(R) Client Systems", product: "NUC11TNHi5", version: "M11904-403", serial: "G6TN1#500ABC",
		shown: "G6TN1#500ABC", uuid: "9b1f3c#0-0d2c-11eb-b8a4-1c697a000000",
		disks: []disk{
			{name: "mmcblk0", driver: "mmc/host/rtsx_pci_sdmmc",
				at: "pci0000:00/0000:00:1c.0/0000:01:00.0/rtsx_pci_sdmmc.0", gb: 31, card: true,
				model: "SD32G", serial: "0x1234567#", names: []string{"mmc-SD32G_0x1234567#"}},
			{name: "nvme0n1", driver: nvme, at: "pci0000:00/0000:00:06.0/0000:02:00.0", gb: 500,
				model:  "Samsung SSD 980 500GB",
				serial: "S64DNX0R#00123", wwn: "eui.002538d#11234567",
				names: []string{"nvme-Samsung_SSD_980_500GB_S64DNX0R#00123", "nvme-eui.002538d#11234567"}},
		},
		ports: []port{{name: "enp88s0", driver: igc, at: "pci0000:00/0000:58:00.0", mac: "1c:69:7a:00:0#:10"}},
		root:  "/dev/disk/by-id/nvme-eui.002538d#11234567", storage: 531,
	}, {
		kind:   "LattePanda: eMMC, and a smaller SD card",
		vendor: "LattePanda", product: "LattePanda 3 Delta", version: "Default string", serial: "LP3D#00123",
		shown: "LP3D#00123", uuid: "fe4a12#0-0000-1000-8000-000000000001",
		disks: []disk{
			{name: "mmcblk0", driver: "mmc/host/sdhci-pci", at: "pci0000:00/0000:00:1a.0", gb: 62, model: "DA4064",
				serial: "0x5a5a5a5#",
				names:  []string{"mmc-DA4064_0x5a5a5a5#"}},
			{name: "mmcblk1", driver: "mmc/host/sdhci-pci", at: "pci0000:00/0000:00:14.5", gb: 31, card: true,
				model: "SC32G", serial: "0x0000001#",
				names: []string{"mmc-SC32G_0x0000001#"}},
		},
		ports: []port{
			{
				name: "enp1s0", driver: "net/ethernet/realtek/r8169", at: "pci0000:00/0000:01:00.0",
				mac: "00:e0:4c:00:0#:10",
			},
		},
		root: "/dev/disk/by-id/mmc-DA4064_0x5a5a5a5#", storage: 93,
	}, {
		kind:   "Intel Compute Stick: no network card but one on USB",
		vendor: "Intel Corporation", product: "STK1AW32SC", version: "H90743-300", serial: "GESC6#700123",
		shown: "GESC6#700123", uuid: "2b4c6d#0-8888-11e5-8000-001fc69c0000",
		disks: []disk{{name: "mmcblk0", driver: "mmc/host/sdhci-acpi", at: "platform/80860F14:00", gb: 31,
			model: "NCard", serial: "0xa5#00001",
			names: []string{"mmc-NCard_0xa5#00001"}}},
		ports: []port{
			{
				name: "usb0", driver: "net/usb/r8152", at: "pci0000:00/0000:00:14.0/usb2/2-1/2-1:1.0",
				mac: "00:e0:4c:36:00:0#",
			},
		},
		root: "/dev/disk/by-id/mmc-NCard_0xa5#00001", storage: 31,
	}, {
		kind:   "Apple Mac mini",
		vendor: "Apple Inc.", product: "Macmini7,1", version: "1.0", serial: "C07#1234G1J1", chassis: "C07#1234G1J1",
		shown: "C07#1234G1J1", uuid: "1a2b3c4#-5d6e-5f70-8192-a3b4c5d6e7f8",
		disks: []disk{{name: "sda", driver: ahci, at: "pci0000:00/0000:00:1c.4/0000:04:00.0/ata1", unit: "0:0:0:0",
			gb: 251, model: "APPLE SSD SM0256F",
			serial: "S1K4NYAF#00123", wwn: "naa.5002538655#84d30",
			names: []string{"ata-APPLE_SSD_SM0256F_S1K4NYAF#00123", "wwn-0x5002538655#84d30"}}},
		ports: []port{
			{
				name: "ens9", driver: "net/ethernet/broadcom/tg3", at: "pci0000:00/0000:01:00.0",
				mac: "ac:87:a3:00:0#:10",
			},
		},
		root: "/dev/disk/by-id/wwn-0x5002538655#84d30", storage: 251,
	}, {
		kind:   "Lenovo Tiny: a cache of 16 GB beside the disk",
		vendor: "LENOVO", product: "10T7CTO1WW", version: "ThinkCentre M720q", serial: "PC1#ABCD", shown: "PC1#ABCD",
		uuid: "3c5d7e#0-3333-11e9-8000-8c1645000000",
		disks: []disk{
			{name: "nvme0n1", driver: nvme, at: "pci0000:00/0000:01:00.0", gb: 14, model: "INTEL MEMPEK1J016GAL",
				serial: "PHBT8#50016D",
				wwn:    "eui.5cd2e42a#1000001",
				names:  []string{"nvme-INTEL_MEMPEK1J016GAL_PHBT8#50016D", "nvme-eui.5cd2e42a#1000001"}},
			{name: "sda", driver: ahci, at: "pci0000:00/0000:00:17.0/ata1", unit: "0:0:0:0", gb: 1000,
				model:  "ST1000LM049-2GH172",
				serial: "WGS#1234", wwn: "naa.5000c500b#123456",
				names: []string{"ata-ST1000LM049-2GH172_WGS#1234", "wwn-0x5000c500b#123456"}},
		},
		ports: []port{
			{
				name: "eno1", driver: "net/ethernet/intel/e1000e/e1000e", at: "pci0000:00/0000:00:1f.6",
				mac: "8c:16:45:00:0#:10",
			},
		},
		root: "/dev/disk/by-id/wwn-0x5000c500b#123456", storage: 1014,
	}, {
		kind:   "ASUS: a network card that has the address of its chipset's template, another on USB",
		vendor: "System manufacturer", product: "System Product Name", version: "System Version",
		serial:  "System Serial Number",
		chassis: "Chassis Serial Number", asset: "Default string", uuid: "6ab5b300-538d-1014-9fb5-b0684d007b53",
		disks: []disk{{name: "sda", driver: ahci, at: "pci0000:00/0000:00:1f.2/ata1", unit: "0:0:0:0", gb: 240,
			model:  "KINGSTON SA400S37240G",
			serial: "50026B77#23A0001", wwn: "naa.50026b77#23a0001",
			names: []string{"ata-KINGSTON_SA400S37240G_50026B77#23A0001", "wwn-0x50026b77#23a0001"}}},
		ports: []port{
			{
				name: "eno1", driver: "net/ethernet/intel/e1000e/e1000e", at: "pci0000:00/0000:00:19.0",
				mac: "88:88:88:88:87:88",
			},
			{
				name: "usb0", driver: "net/usb/r8152", at: "pci0000:00/0000:00:14.0/usb2/2-1/2-1:1.0",
				mac: "00:e0:4c:68:00:0#",
			},
		},
		root: "/dev/disk/by-id/wwn-0x50026b77#23a0001", storage: 240,
	}}
}

func virtual() []machine {
	return []machine{{
		kind:   "VMware: disks without identity, which drivers find in any order",
		vendor: "VMware, Inc.", product: "VMware20,1", version: "None",
		serial: "VMware-56 4d 1# 2b 3c 4d 5e 6f-70 81 92 a3 b4 c5 d6 e7", asset: "No Asset Tag",
		uuid: "564d1#2b-3c4d-5e6f-7081-92a3b4c5d6e7", shown: "VMware-56 4d 1# 2b 3c 4d 5e 6f-70 81 92 a3 b4 c5 d6 e7",
		disks: []disk{
			{name: "sda", driver: "scsi/vmw_pvscsi", at: "pci0000:00/0000:00:15.0/0000:03:00.0", unit: "2:0:1:0",
				gb: 107, model: "Virtual disk",
				place: "pci-0000:03:00.0-scsi-0:0:1:0"},
			{name: "sdb", driver: "scsi/vmw_pvscsi", at: "pci0000:00/0000:00:15.0/0000:03:00.0", unit: "2:0:0:0",
				gb: 42, model: "Virtual disk",
				place: "pci-0000:03:00.0-scsi-0:0:0:0"},
		},
		ports: []port{
			{
				name: "ens192", driver: "net/vmxnet3/vmxnet3", at: "pci0000:00/0000:00:16.0/0000:0b:00.0",
				mac: "00:0c:29:00:0#:10",
			},
		},
		root: "/dev/disk/by-path/pci-0000:03:00.0-scsi-0:0:0:0", storage: 149,
	}, {
		kind:   "Hyper-V, generation 2",
		vendor: "Microsoft Corporation", product: "Virtual Machine", version: "Hyper-V UEFI Release v4.1",
		serial: "1234-567#-9012-3456-7890-1234-56",
		uuid:   "a1b2c3d#-0000-4000-8000-00155d000000", shown: "1234-567#-9012-3456-7890-1234-56",
		disks: []disk{{name: "sda", driver: "scsi/hv_storvsc", at: "LNXSYSTM:00/LNXSYBUS:00/ACPI0004:00/MSFT1000:00/f8b3781a-1e82-4818-a1c3-63d806ec15bb",
			unit: "0:0:0:0", gb: 136, model: "Virtual Disk", wwn: "naa.600224800000000000000000000000a#",
			names: []string{"scsi-3600224800000000000000000000000a#", "wwn-0x600224800000000000000000000000a#"}}},
		ports: []port{{name: "eth0", driver: "net/hyperv/hv_netvsc", mac: "00:15:5d:00:0#:10",
			at: "LNXSYSTM:00/LNXSYBUS:00/ACPI0004:00/MSFT1000:00/0e7b2f6c-5d35-4b3a-9f0e-00155d000010"}},
		root: "/dev/disk/by-id/wwn-0x600224800000000000000000000000a#", storage: 136,
	}, {
		kind:   "KVM: a disk without a serial number",
		vendor: "QEMU", product: "Standard PC (Q35 + ICH9, 2009)", version: "pc-q35-9.2",
		uuid: "7d1c2b#0-4444-4000-8000-525400000000",
		disks: []disk{
			{
				name: "vda", driver: "block/virtio_blk", at: "pci0000:00/0000:00:02.3/0000:04:00.0/virtio2", gb: 21,
				place: "pci-0000:04:00.0",
			},
		},
		ports: []port{
			{
				name: "enp1s0", driver: "net/virtio_net", at: "pci0000:00/0000:00:02.0/0000:01:00.0/virtio0",
				mac: "52:54:00:00:0#:10",
			},
		},
		root: "/dev/disk/by-path/pci-0000:04:00.0", storage: 21,
	}, {
		kind:   "Proxmox: disks with the same names in all machines",
		vendor: "QEMU", product: "Standard PC (i440FX + PIIX, 1996)", version: "pc-i440fx-9.0",
		uuid: "8e2d3c#0-5555-4000-8000-bc2411000000",
		disks: []disk{{name: "sda", driver: "scsi/virtio_scsi", at: "pci0000:00/0000:00:05.0/0000:01:01.0/virtio2",
			unit: "2:0:0:0", gb: 34,
			model: "QEMU HARDDISK", names: []string{"scsi-0QEMU_QEMU_HARDDISK_drive-scsi0"},
			place: "pci-0000:01:01.0-scsi-0:0:0:0"}},
		ports: []port{
			{name: "ens18", driver: "net/virtio_net", at: "pci0000:00/0000:00:12.0/virtio3", mac: "bc:24:11:00:0#:10"},
		},
		root: "/dev/disk/by-id/scsi-0QEMU_QEMU_HARDDISK_drive-scsi0", storage: 34,
	}, {
		kind:   "Xen: a disk that udev has no name for",
		vendor: "Xen", product: "HVM domU", version: "4.17", serial: "9f3e4d#0-6666-4000-8000-00163e000000",
		uuid: "9f3e4d#0-6666-4000-8000-00163e000000", shown: "9f3e4d#0-6666-4000-8000-00163e000000",
		disks: []disk{{name: "xvda", driver: "block/xen-blkfront", at: "vbd-51712", gb: 53}},
		ports: []port{{name: "enX0", driver: "net/xen-netfront", at: "vif-0", mac: "00:16:3e:00:0#:10"}},
		root:  "/dev/xvda", storage: 53,
	}, {
		kind:   "VirtualBox",
		vendor: "innotek GmbH", product: "VirtualBox", version: "1.2", serial: "0",
		uuid: "af4f5e#0-7777-4000-8000-080027000000",
		disks: []disk{{name: "sda", driver: ahci, at: "pci0000:00/0000:00:0d.0/ata1", unit: "0:0:0:0", gb: 26,
			model:  "VBOX HARDDISK",
			serial: "VB1a2b3c4#-5d6e7f80", names: []string{"ata-VBOX_HARDDISK_VB1a2b3c4#-5d6e7f80"}}},
		ports: []port{
			{
				name: "enp0s3", driver: "net/ethernet/intel/e1000/e1000", at: "pci0000:00/0000:00:03.0",
				mac: "08:00:27:00:0#:10",
			},
		},
		root: "/dev/disk/by-id/ata-VBOX_HARDDISK_VB1a2b3c4#-5d6e7f80", storage: 26,
	}}
}

// gateways are those made for cabinets and factories.
func gateways() []machine {
	return []machine{{
		kind:   "a firewall of no name: nothing but fillers, an SSD without identity",
		vendor: "Default string", product: "Default string", version: "Default string", serial: "Default string",
		chassis: "Default string", asset: "Default string", uuid: "03000200-0400-0500-0006-000700080009",
		disks: []disk{{name: "sda", driver: ahci, at: "pci0000:00/0000:00:17.0/ata1", unit: "0:0:0:0", gb: 128,
			model:  "SSD 128GB",
			serial: "AA00000000000000#489", names: []string{"ata-SSD_128GB_AA00000000000000#489"}}},
		ports: []port{
			{name: "enp1s0", driver: igc, at: "pci0000:00/0000:01:00.0", mac: "00:e2:69:00:0#:10"},
			{name: "enp2s0", driver: igc, at: "pci0000:00/0000:02:00.0", mac: "00:e2:69:00:0#:11"},
			{name: "enp3s0", driver: igc, at: "pci0000:00/0000:03:00.0", mac: "00:e2:69:00:0#:12"},
		},
		root: "/dev/disk/by-id/ata-SSD_128GB_AA00000000000000#489", storage: 128,
	}, {
		kind:   "Protectli: two SSDs that share all their names",
		vendor: "Protectli", product: "FW4A", version: "Ver 1.2", serial: "Default string",
		uuid: "03000200-0400-0500-0006-000700080009",
		disks: []disk{
			{name: "sda", driver: ahci, at: "pci0000:00/0000:00:13.0/ata1", unit: "0:0:0:0", gb: 32, model: "SATA SSD",
				serial: "0000000000000001",
				names:  []string{"ata-SATA_SSD_0000000000000001"}, place: "pci-0000:00:13.0-ata-1"},
			{name: "sdb", driver: ahci, at: "pci0000:00/0000:00:13.0/ata2", unit: "1:0:0:0", gb: 32, model: "SATA SSD",
				serial: "0000000000000001",
				names:  []string{"ata-SATA_SSD_0000000000000001"}, place: "pci-0000:00:13.0-ata-2"},
		},
		ports: []port{{name: "enp1s0", driver: igb, at: "pci0000:00/0000:01:00.0", mac: "00:e0:67:00:0#:10"}},
		root:  "/dev/disk/by-path/pci-0000:00:13.0-ata-1", storage: 64,
	}, {
		kind:   "Advantech: a chassis without a name, Elkhart Lake",
		vendor: "Advantech", product: "UNO-127", version: "Default string", serial: "TPAD24#958", shown: "TPAD24#958",
		uuid: "d0a1f2#0-0000-11ee-8000-c400ad000000",
		disks: []disk{{name: "sda", driver: ahci, at: "pci0000:00/0000:00:17.0/ata1", unit: "0:0:0:0", gb: 128,
			model:  "SQF-S25V2-128GCSBC",
			serial: "S20#0123", wwn: "naa.524693f2ca00#123",
			names: []string{"ata-SQF-S25V2-128GCSBC_S20#0123", "wwn-0x524693f2ca00#123"}}},
		ports: []port{{name: "enp1s0", driver: igc, at: "pci0000:00/0000:01:00.0", mac: "c4:00:ad:00:0#:10"}},
		root:  "/dev/disk/by-id/wwn-0x524693f2ca00#123", storage: 128,
	}, {
		kind:   "OnLogic: network cards inside the processor, Elkhart Lake",
		vendor: "OnLogic", product: "Helix3X0", serial: "E29#622", shown: "E29#622",
		uuid: "04c128e#-1e38-42e9-8caa-0ff710d81557",
		disks: []disk{{name: "nvme0n1", driver: nvme, at: "pci0000:00/0000:01:00.0", gb: 1000, model: "TS1TMTE662T2",
			serial: "H12#230001",
			wwn:    "eui.7c35485#00000001",
			names:  []string{"nvme-TS1TMTE662T2_H12#230001", "nvme-eui.7c35485#00000001"}}},
		ports: []port{
			{
				name: "enp0s29f1", driver: "net/ethernet/stmicro/stmmac/dwmac-intel", at: "pci0000:00/0000:00:1d.1",
				mac: "84:8b:cd:00:0#:10",
			},
			{
				name: "enp0s29f2", driver: "net/ethernet/stmicro/stmmac/dwmac-intel", at: "pci0000:00/0000:00:1d.2",
				mac: "84:8b:cd:00:0#:11",
			},
		},
		root: "/dev/disk/by-id/nvme-eui.7c35485#00000001", storage: 1000,
	}, {
		kind:   "Kontron: eMMC with areas for firmware",
		vendor: "Kontron Europe GmbH", product: "KBox A-150-APL", version: "N/A", serial: "ABC0#0042",
		shown: "ABC0#0042", uuid: "5f1e2d#0-2222-11e9-8000-00e04b000000",
		disks: []disk{{name: "mmcblk0", driver: "mmc/host/sdhci-pci", at: "pci0000:00/0000:00:1c.0", gb: 32,
			model: "M52532", serial: "0xc0ffee0#",
			names: []string{"mmc-M52532_0xc0ffee0#"}}},
		ports: []port{{name: "enp2s0", driver: igb, at: "pci0000:00/0000:02:00.0", mac: "00:e0:4b:00:0#:10"}},
		root:  "/dev/disk/by-id/mmc-M52532_0xc0ffee0#", storage: 32,
	}, {
		kind:   "Dell Edge Gateway: eMMC on ACPI",
		vendor: "Dell Inc.", product: "Edge Gateway 3003", serial: "5G#1Q22", shown: "5G#1Q22",
		uuid: "4c4c4544-0047-3#10-8031-b5c04f513232",
		disks: []disk{{name: "mmcblk0", driver: "mmc/host/sdhci-acpi", at: "platform/80860F14:00", gb: 31,
			model: "HBG4a2", serial: "0x7c#00001",
			names: []string{"mmc-HBG4a2_0x7c#00001"}}},
		ports: []port{
			{
				name: "enp1s0", driver: "net/ethernet/realtek/r8169", at: "pci0000:00/0000:01:00.0",
				mac: "84:7b:eb:00:0#:10",
			},
		},
		root: "/dev/disk/by-id/mmc-HBG4a2_0x7c#00001", storage: 31,
	}}
}
