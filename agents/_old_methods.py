"""The private methods of built-in protocols and parts that had other names up to version 0.5.0.

Each class has pairs of the form `old:new`. `agents._old_overrides` applies them to users' classes.
"""

from __future__ import annotations

RENAMED: dict[str, str] = {
    "parts.anti_entropy.AntiEntropy": "_below:_collect_entries_below",
    "parts.buffer.Buffer": "_add:_add_rumor _heard:_update_age _evict:_evict_overflow "
    "_goes_on:_count_send _packet:_make_bundles",
    "parts.hyparview_views.Overlay": "_linked:_handle_link_request _accept:_accept_neighbour "
    "_add:_add_neighbour _drop:_drop_neighbour _unlinked:_handle_unlink "
    "_look_for_links:_fill_active_view _walk:_handle_join_walk _others:_draw_other_nodes "
    "_keep:_add_to_passive_view _some:_sample_both_views _told:_make_shuffle_message "
    "_shuffle:_start_shuffle _exchange:_handle_shuffle",
    "parts.ordering.Fifo": "_advance:_deliver_in_order",
    "parts.piggyback.Piggyback": "_taken:_take_fitting",
    "parts.replicas.Replica": "_count:_update_checksums",
    "parts.retransmission.PendingAcks": "_longest_s:_max_wait_s _measure:_sample_round_trip "
    "_timeout_s:_compute_timeout_s",
    "parts.rumor_mongering.Mongering": "_welcome:_answer_call _contact:_contact_partner "
    "_updates:_send_hot_rumors _hear:_handle_update _heed:_handle_feedback",
    "parts.rumor_set.Rumours": "_add:_add_rumor _cool:_drop_if_cold",
    "parts.srm_timers.AdaptiveWindow": "_adapt:_adapt_window _clip:_clip_to_bounds",
    "parts.srm_timers.SrmOptions": "_check_adaptive:_check_adaptive_bounds "
    "_adaptive:_make_adaptive_windows _repair:_choose_repair_window",
    "parts.tree_acks.Acks": "_of:_list_unacked _lose:_give_up_child _settle:_settle_acks "
    "_completed:_ack_if_complete _trips:_count_round_trips",
    "parts.trees.Trees": "_depth:_compute_max_depth _level:_compute_level "
    "_below:_list_child_positions _home:_find_subnet_index _head:_find_subnet_head "
    "_place:_find_position _member:_find_member_at",
    "parts.write_log.WriteLog": "_insert:_insert_and_redo _rewind:_undo_from",
    "protocols.bayou.Bayou": "_accept:_accept_write _truncate:_truncate_log _base:_store_base "
    "_state:_report_state _call:_request_writes _answer:_answer_call "
    "_lacking:_list_missing_records _hear:_handle_record _hear_write:_handle_write "
    "_commit:_apply_commit _replace:_replace_database _write:_encode_vector _read:_decode_vector",
    "protocols.cassandra.Cassandra": "_grow:_increment_version _partners:_draw_partners "
    "_to:_make_send _compare:_answer_digests _newer:_list_newer_states _learn:_apply_state "
    "_part:_mark_as_left _take:_store_state _judge:_convict_silent_nodes",
    "protocols.centralized.Centralized": "_hear:_handle_copy _answered:_handle_ack "
    "_settle:_count_settled_receiver _enqueue:_enqueue_copy _serve:_send_queued_copies",
    "protocols.clearinghouse.Clearinghouse": "_write:_write_own_entry _compare:_send_page "
    "_go_on:_continue_anti_entropy _take:_apply_entry _tell:_spread_entry "
    "_expire:_expire_certificates",
    "protocols.gossipsub.Gossipsub": "_lacks:_lacks_multicast _graft:_handle_graft "
    "_tend:_maintain_mesh _outside:_draw_non_mesh_peers _tell:_make_send "
    "_spread:_deliver_and_forward",
    "protocols.hyparview.Hyparview": "_flood:_deliver_and_flood",
    "protocols.lpbcast.Lpbcast": "_to:_make_send _meet:_add_to_view _hear:_handle_multicasts "
    "_take:_accept_multicast",
    "protocols.pbbf.Pbbf": "_begin:_schedule_frame _rest:_sleep_or_stay_awake",
    "protocols.pbcast.Pbcast": "_take:_handle_copy _targets:_draw_targets "
    "_others:_draw_other_nodes _ask:_solicit_missing _in_turn:_interleave_origins "
    "_missing:_list_missing _answer:_answer_solicitation _copies:_retransmit_copies "
    "_whereto:_choose_receiver _learn:_note_existence _give_up:_give_up_old_gaps",
    "protocols.plumtree.Plumtree": "_copy:_make_copy _shun:_make_lazy _spread:_deliver_and_forward "
    "_note:_handle_announcement",
    "protocols.pull.Pull": "_answer:_answer_request _copy:_make_answer",
    "protocols.push_pull.PushPull": "_hear:_handle_copy _polled:_answer_poll "
    "_spread_round:_call_with_hot_rumors _spread:_answer_with_hot_rumors _copy:_make_counter_copy "
    "_keep_fresh:_update_fresh_set _call:_make_call _item:_make_item",
    "protocols.refdbms.Refdbms": "_take:_log_update _apply:_apply_update _settle:_apply_and_purge "
    "_hear:_handle_session_datagram _tell:_send_missing_updates _vectors:_encode_vectors "
    "_summary_of:_decode_summary _learn:_merge_vectors _tick:_advance_clock",
    "protocols.rmtp.Rmtp": "_transmit:_send_new_multicasts _session:_get_or_create_session "
    "_take:_handle_copy _open:_start_reporting _report:_handle_status_timer "
    "_above:_choose_designated_receiver _period:_compute_status_period "
    "_hear_of:_handle_advertisement _heed:_handle_status _resend:_send_repairs "
    "_whereto:_choose_repair_receivers _copy:_make_repair _advertise:_send_advertisements",
    "protocols.srm.Srm": "_take:_handle_copy _reveal:_detect_losses _wait:_draw_request_timer "
    "_ask:_send_request _hear_of:_note_request _heed:_handle_request _plan:_plan_repair "
    "_repair:_send_repair _hear_repair:_handle_repair _turn_deaf:_start_hold_down "
    "_tell:_send_session_message _hear_session:_handle_session_message",
    "protocols.state_gossip.StateGossip": "_compare:_send_page _say:_publish_state "
    "_look_after_mine:_repair_own_state _contradict:_refute_state _hear:_handle_state "
    "_take:_accept_state _sealed:_append_checksum _intact:_is_intact",
    "protocols.swim.Swim": "_next:_choose_next_target _others:_draw_other_nodes "
    "_to:_send_with_news _opinion:_get_opinion _over:_has_suspicion_expired _doubt:_suspect_member "
    "_think:_merge_opinion _say_alive:_announce_alive _hear:_handle_multicasts",
    "protocols.tree.Tree": "_branch:_get_or_create_tree _head:_make_head _hear:_handle_from_parent "
    "_hand_on:_forward_to_children _repair:_make_repair _asked:_answer_nak _queried:_answer_query "
    "_schedule_beat:_schedule_heartbeat _beat:_send_heartbeats _heartbeat:_make_heartbeat "
    "_parentage:_update_parent _request:_make_attach_request _attach:_attach_to_ancestor "
    "_joined:_accept_child _await:_set_child_timer _silent:_handle_silent_child",
}
