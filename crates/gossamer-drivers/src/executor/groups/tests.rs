//! Where groups are made on the machines that there are, and what is written into them.

use std::path::PathBuf;

use super::{OwnGroups, Parent};

fn own(unified: Option<&str>, cpu: Option<&str>, memory: Option<&str>) -> OwnGroups {
    let path = |path: Option<&str>| path.map(PathBuf::from);
    OwnGroups { unified: path(unified), cpu: path(cpu), memory: path(memory) }
}

#[test]
fn a_service_of_systemd_is_in_the_one_hierarchy() {
    let mounts = "30 23 0:26 / /sys/fs/cgroup rw,nosuid shared:4 - cgroup2 cgroup2 rw,nsdelegate";
    let found = OwnGroups::parse(mounts, "0::/system.slice/gossamer.service");
    assert_eq!(found, own(Some("/sys/fs/cgroup/system.slice/gossamer.service"), None, None));
}

#[test]
fn each_controller_of_version_1_has_a_hierarchy() {
    let mounts = "33 32 0:30 / /sys/fs/cgroup/cpu,cpuacct rw - cgroup cgroup rw,cpu,cpuacct\n\
                  36 32 0:33 / /sys/fs/cgroup/memory rw - cgroup cgroup rw,memory\n\
                  42 32 0:39 / /sys/fs/cgroup/unified rw - cgroup2 cgroup2 rw";
    let found = OwnGroups::parse(mounts, "4:memory:/a/b\n1:cpu,cpuacct:/\n0::/");
    let expected = own(
        Some("/sys/fs/cgroup/unified/"),
        Some("/sys/fs/cgroup/cpu,cpuacct/"),
        Some("/sys/fs/cgroup/memory/a/b"),
    );
    assert_eq!(found, expected);
}

#[test]
fn a_container_sees_its_own_group_as_the_root() {
    let mounts = "36 32 0:33 /docker/1f /sys/fs/cgroup/memory ro - cgroup cgroup rw,memory";
    assert_eq!(OwnGroups::parse(mounts, "4:memory:/docker/1f").memory, Some("/sys/fs/cgroup/memory".into()));
}

#[test]
fn limits_are_written_as_each_version_wants_them() {
    let settings = |group: super::Group| {
        let line = |setting: &super::Setting| format!("{}={}", setting.file, setting.value);
        group.settings.iter().map(line).collect::<Vec<_>>().join(" ")
    };
    let (v1, v2) = (Parent::V1("/one".into()), Parent::V2("/two".into()));
    let (half, tiny, memory) = ("0.5".parse().unwrap(), "0.001".parse().unwrap(), "64".parse().unwrap());
    assert_eq!(settings(v2.limit_vcpu("t", half)), "cpu.max=50000 100000");
    assert_eq!(settings(v2.limit_vcpu("t", tiny)), "cpu.max=1000 100000");
    assert_eq!(settings(v2.limit_memory("t", memory)), "memory.max=67108864 memory.swap.max=0");
    assert_eq!(settings(v1.limit_vcpu("t", half)), "cpu.cfs_period_us=100000 cpu.cfs_quota_us=50000");
    let memory = v1.limit_memory("t", memory);
    assert_eq!(memory.path, PathBuf::from("/one/t"));
    assert_eq!(settings(memory), "memory.limit_in_bytes=67108864 memory.memsw.limit_in_bytes=67108864");
}
