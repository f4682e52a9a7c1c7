//! Names, drivers of volumes, and files of variables.

use super::{Folder, variables};
use crate::compose::{Compose, ComposeOptions};

#[test]
fn a_service_whose_hosts_would_have_the_names_of_others_gets_a_free_one() {
    let text = "services: { customer: &a { command: sh }, customer-service: *a, _a: *a,
        _a-0: { command: sh, depends_on: [_a], links: ['customer:c'] }, customers: { command: sh, scale: 2, volumes: [v:/v] } }";
    let hosts = Folder::of("renamed").hosts(&[text]);
    let names: Vec<&str> = hosts.iter().map(|host| host.name.as_str()).collect();
    assert_eq!(names[..5], ["customer-service2-0", "customer-service-0", "_a-service-0", "_a-0-0", "customers-0"]);
    assert_eq!(hosts[0].aliases, ["customer"]);
    assert_eq!([&hosts[3].network.links[0].1, &hosts[3].needs[1].0], [&hosts[0].service, &hosts[2].service]);
    assert_ne!(hosts[4].machine, "customers");
}

#[test]
fn a_service_takes_the_network_and_the_volumes_of_a_container_by_its_name() {
    let text = "name: shop
services:
  a: { command: sh, volumes: [v:/v] }
  b: { command: sh, container_name: own, network_mode: 'container:shop-a-1', volumes_from: ['container:shop-a-1:rw'] }";
    let [a, b] = &Folder::of("containers").hosts(&[text])[..] else { panic!("there are two") };
    assert!(a.shares_network(b) && a.machine == b.machine && b.network.containers.is_empty());
}

#[test]
fn a_volume_binds_a_folder_beside_the_file_that_defines_it() {
    let inner = "volumes: { v: { driver_opts: { o: 'bind,rw', device: ./site } }, w: { driver_opts: { type: nfs } } }";
    let folder = Folder::of("drivers").with(&[("in/site/page", ""), ("in/c.yaml", inner)]);
    let text = "{ include: [in/c.yaml], services: { a: { command: sh, volumes: [v:/v, w:/w] } } }";
    let compose = folder.read(&[text.as_bytes()]).unwrap();
    assert_eq!(compose.notes(), ["without effect in a simulation: driver_opts (w)"]);
    let spec = compose.programs()[0].spec.clone();
    assert_eq!(spec.copies, [("/v".into(), folder.0.join("in/site").canonicalize().unwrap())]);
}

#[test]
fn given_files_of_variables_replace_the_usual_ones_and_give_way_to_the_environment() {
    let text = "services: { a: { command: sh, environment: [A, B, C, D] } }";
    let files = [("c.yaml", text), (".env", "D=0"), ("one", "A=1\nB=1\nC=1"), ("two", "B=2$A")];
    let folder = Folder::of("env-files").with(&files);
    let read = |names: [&str; 2]| {
        let options = ComposeOptions { env_files: names.map(|it| folder.0.join(it)).into(), ..Default::default() };
        Compose::read_as([folder.0.join("c.yaml")], &[("C", "3"), ("COMPOSE_ENV_FILES", "none")], &options)
    };
    let host = read(["one", "two"]).unwrap().programs()[0].hosts().next().unwrap();
    assert_eq!(variables(&host), "A=1 B=21 C=3");
    assert!(read(["one", "three"]).unwrap_err().to_string().contains("three does not exist"));
}
