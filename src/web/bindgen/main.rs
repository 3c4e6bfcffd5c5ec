//! `bindgen MODULE FOLDER`: writes a wasm module, its JavaScript and its types into the folder.

use std::error::Error;

use wasm_bindgen_cli_support::Bindgen;

fn main() -> Result<(), Box<dyn Error>> {
    let args: Vec<_> = std::env::args_os().skip(1).collect();
    let [module, folder] = &args[..] else { return Err("usage: bindgen MODULE FOLDER".into()) };

    let mut bindgen = Bindgen::new();
    bindgen.input_path(module).out_name("engine").web(true)?;
    bindgen.typescript(true).omit_default_module_path(false).remove_name_section(true);
    Ok(bindgen.remove_producers_section(true).generate(folder)?)
}
