<domstatus state='running' reason='booted' pid='19663'>
  <taint flag='high-privileges'/>
  <monitor path='/var/lib/libvirt/qemu/domain-1-instance-00000001/monitor.sock' type='unix'/>
  <vcpus>
    <vcpu id='0' pid='19668'/>
  </vcpus>
  <devices>
    <device alias='balloon0'/>
    <device alias='virtio-disk0'/>
    <device alias='net0'/>
    <device alias='virtio-disk1'/>
    <device alias='net1'/>
  </devices>
  <libDir path='/var/lib/libvirt/qemu/domain-1-instance-00000001'/>
  <channelTargetDir path='/var/lib/libvirt/qemu/channel/target/domain-1-instance-00000001'/>
  <cpu mode='custom' match='exact' check='none'>
    <model fallback='forbid'>qemu64</model>
  </cpu>
  <nodename index='2'/>
  <fdset index='0'/>
  <blockjobs active='no'/>
  <agentTimeout>-2</agentTimeout>
  <domain type='qemu' id='1'>
    <name>instance-00000001</name>
    <uuid>5c0e8f0a-6f0b-4d52-9d0e-3a1f6f1c2b7d</uuid>
    <metadata>
      <nova:instance xmlns:nova="http://openstack.org/xmlns/libvirt/nova/1.1">
        <nova:name>till</nova:name>
        <nova:owner>
          <nova:user uuid="1">roost</nova:user>
          <nova:project uuid="2">admin</nova:project>
        </nova:owner>
      </nova:instance>
    </metadata>
    <memory unit='KiB'>131072</memory>
    <currentMemory unit='KiB'>131072</currentMemory>
    <vcpu placement='static'>1</vcpu>
    <resource>
      <partition>/machine</partition>
    </resource>
    <os>
      <type arch='x86_64' machine='pc-i440fx-7.2'>hvm</type>
    </os>
    <cpu mode='custom' match='exact' check='full'>
      <model fallback='forbid'>qemu64</model>
      <feature policy='require' name='hypervisor'/>
      <feature policy='require' name='lahf_lm'/>
    </cpu>
    <clock offset='utc'/>
    <on_poweroff>destroy</on_poweroff>
    <on_reboot>restart</on_reboot>
    <on_crash>destroy</on_crash>
    <devices>
      <emulator>/usr/bin/qemu-system-x86_64</emulator>
      <disk type='file' device='disk'>
        <driver name='qemu' type='raw'/>
        <source file='/var/lib/nova/instances/a.raw' index='2'>
          <privateData>
            <nodenames>
              <nodename type='storage' name='libvirt-2-storage'/>
              <nodename type='format' name='libvirt-2-format'/>
            </nodenames>
          </privateData>
        </source>
        <backingStore/>
        <target dev='vda' bus='virtio'/>
        <alias name='virtio-disk0'/>
        <address type='pci' domain='0x0000' bus='0x00' slot='0x04' function='0x0'/>
        <privateData>
          <qom name='/machine/peripheral/virtio-disk0/virtio-backend'/>
        </privateData>
      </disk>
      <disk type='file' device='disk'>
        <driver name='qemu' type='raw'/>
        <source file='/var/lib/nova/instances/b.raw' index='1'>
          <privateData>
            <nodenames>
              <nodename type='storage' name='libvirt-1-storage'/>
              <nodename type='format' name='libvirt-1-format'/>
            </nodenames>
          </privateData>
        </source>
        <backingStore/>
        <target dev='vdb' bus='virtio'/>
        <alias name='virtio-disk1'/>
        <address type='pci' domain='0x0000' bus='0x00' slot='0x05' function='0x0'/>
        <privateData>
          <qom name='/machine/peripheral/virtio-disk1/virtio-backend'/>
        </privateData>
      </disk>
      <controller type='usb' index='0' model='none'>
        <alias name='usb'/>
      </controller>
      <controller type='pci' index='0' model='pci-root'>
        <alias name='pci.0'/>
      </controller>
      <interface type='ethernet'>
        <mac address='fa:16:3e:00:00:01'/>
        <target dev='tap11111111-11' managed='no'/>
        <model type='virtio'/>
        <driver name='qemu'/>
        <alias name='net0'/>
        <rom enabled='no'/>
        <address type='pci' domain='0x0000' bus='0x00' slot='0x02' function='0x0'/>
      </interface>
      <interface type='ethernet'>
        <mac address='fa:16:3e:00:00:02'/>
        <target dev='tap22222222-22' managed='no'/>
        <model type='e1000'/>
        <boot order='1'/>
        <alias name='net1'/>
        <address type='pci' domain='0x0000' bus='0x00' slot='0x03' function='0x0'/>
      </interface>
      <input type='mouse' bus='ps2'>
        <alias name='input0'/>
      </input>
      <input type='keyboard' bus='ps2'>
        <alias name='input1'/>
      </input>
      <audio id='1' type='none'/>
      <memballoon model='virtio'>
        <alias name='balloon0'/>
        <address type='pci' domain='0x0000' bus='0x00' slot='0x06' function='0x0'/>
      </memballoon>
    </devices>
    <seclabel type='dynamic' model='dac' relabel='yes'>
      <label>+0:+0</label>
      <imagelabel>+0:+0</imagelabel>
    </seclabel>
  </domain>
</domstatus>
