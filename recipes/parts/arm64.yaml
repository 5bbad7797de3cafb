# Makes an image for 64-bit Arm machines with UEFI firmware. Include it last.
architecture: arm64
kernel:
  initrdModules:
    - keep: sha2_ce                  # SHA-256 instructions, for dm-verity
    - keep: sbsa_gwdt
    - keep: xhci_plat_hcd
    - keep: sdhci_of_arasan
    - keep: sdhci_iproc
    - keep: genet
    - keep: hisi_sas_v3_hw
    - keep: hns3
    - keep: hclge
    - keep: nicvf
    - keep: nicpf
    - keep: mdio_thunder
    - keep: fsl_dpaa2_eth
    - keep: xgmac_mdio
    # The buses of TPMs, and the secure world that has those in firmware.
    - keep: kernel/drivers/spi/**
    - keep: kernel/drivers/i2c/busses/**
    - keep: kernel/drivers/i2c/muxes/**
    - keep: optee
units:
  mask: [serial-getty@ttyAMA0.service]
remove:
  - /usr/lib/aarch64-linux-gnu/perl/**
