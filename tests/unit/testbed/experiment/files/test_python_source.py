"""Python warns of a user's file when it runs the file, and not each time the testbed reads it."""

import pytest

from testbed.emulator import topology_files
from testbed.emulator.shell import openflow_use
from testbed.experiment.files import module_variables, user_modules
from testbed.experiment.programs import mistaken
from testbed.teaching.checker import purity

READERS = {
    "kind of topology": lambda file: topology_files.find_mininet_script(str(file)),
    "OpenFlow": openflow_use.find_uses,
    "variables": lambda file: module_variables.hash_set_variables("mine", file.read_bytes()),
    "imports": lambda file: [*user_modules.list_imported_names(file, "")],
    "program": lambda file: mistaken.is_program(str(file)),
    "purity": lambda file: purity.find_impurities(file.read_bytes()),
}


@pytest.mark.parametrize("reader", READERS)
def test_reading_a_file_with_an_invalid_escape_sequence_gives_no_warning(reader, tmp_path, recwarn):
    file = tmp_path / "mine.py"
    file.write_text(r'DIGITS = "\d+"')
    READERS[reader](file)
    assert [str(warning.message) for warning in recwarn] == []
