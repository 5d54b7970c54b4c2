"""Converts between JSON and protobuf for the etcd gRPC calls that labtool makes.

The client normally uses etcd's JSON gateway, and falls back to gRPC if there is none. The message
types are built at run time from the tables below, so no generated code is needed.

Field numbers: https://github.com/etcd-io/etcd/blob/main/api/etcdserverpb/rpc.proto
"""

from __future__ import annotations

from functools import cache

from google.protobuf import descriptor_pool, json_format, message_factory
from google.protobuf.descriptor_pb2 import FieldDescriptorProto as Field
from google.protobuf.descriptor_pb2 import FileDescriptorProto
from google.protobuf.message import Message

from labtool.model import Json

# Gateway path: gRPC method, request type, response type.
METHODS = {
    "auth/authenticate": ("Auth/Authenticate", "Login", "Token"),
    "cluster/member/list": ("Cluster/MemberList", "ListMembers", "Members"),
    "kv/compaction": ("KV/Compact", "Compact", "Done"),
    "kv/deleterange": ("KV/DeleteRange", "Range", "Done"),
    "kv/put": ("KV/Put", "Put", "Done"),
    "kv/range": ("KV/Range", "Range", "Pairs"),
    "maintenance/alarm": ("Maintenance/Alarm", "SetAlarm", "Alarms"),
    "maintenance/defragment": ("Maintenance/Defragment", "Empty", "Done"),
    "maintenance/hashkv": ("Maintenance/HashKV", "Revision", "Hash"),
    "maintenance/snapshot": ("Maintenance/Snapshot", "Empty", "Chunk"),
    "maintenance/status": ("Maintenance/Status", "Empty", "Status"),
    "watch": ("Watch/Watch", "WatchRequest", "WatchResponse"),
}
_ENUMS = {
    "Action": ("GET", "ACTIVATE", "DEACTIVATE"),
    "Change": ("PUT", "DELETE"),
    "Kind": ("NONE", "NOSPACE", "CORRUPT"),
}
# Each field is number:name:type; * marks a repeated field.
_MESSAGES = {
    "Alarm": "1:memberID:uint64 2:alarm:Kind",
    "Alarms": "2:alarms:Alarm*",
    "Chunk": "3:blob:bytes",
    "Compact": "1:revision:int64 2:physical:bool",
    "Done": "1:header:Header",
    "Empty": "",
    "Event": "1:type:Change 2:kv:Pair 3:prev_kv:Pair",
    "Hash": "1:header:Header 2:hash:uint32 3:compact_revision:int64 4:hash_revision:int64",
    "Header": "1:cluster_id:uint64 2:member_id:uint64 3:revision:int64",
    "ListMembers": "1:linearizable:bool",
    "Login": "1:name:string 2:password:string",
    "Member": "1:ID:uint64 2:name:string 3:peerURLs:string* 4:clientURLs:string* 5:isLearner:bool",
    "Members": "2:members:Member*",
    "Pair": "1:key:bytes 3:mod_revision:int64 5:value:bytes",
    "Pairs": "1:header:Header 2:kvs:Pair*",
    "Put": "1:key:bytes 2:value:bytes",
    "Range": "1:key:bytes 2:range_end:bytes 3:limit:int64 4:revision:int64 7:serializable:bool "
    "8:keys_only:bool",
    "Revision": "1:revision:int64",
    "SetAlarm": "1:action:Action 2:memberID:uint64 3:alarm:Kind",
    "Status": "1:header:Header 2:version:string 3:dbSize:int64 4:leader:uint64 5:raftIndex:uint64 "
    "6:raftTerm:uint64 7:raftAppliedIndex:uint64 8:errors:string* 9:dbSizeInUse:int64 "
    "10:isLearner:bool 12:dbSizeQuota:int64",
    "Token": "2:token:string",
    "Watch": "1:key:bytes 2:range_end:bytes 3:start_revision:int64 4:progress_notify:bool "
    "6:prev_kv:bool",
    "WatchRequest": "1:create_request:Watch 3:progress_request:Empty",
    "WatchResponse": "1:header:Header 3:created:bool 4:canceled:bool 5:compact_revision:int64 "
    "11:events:Event*",
}


def encode(kind: str, body: Json) -> bytes:
    """Serialize a request."""
    return json_format.ParseDict(dict(body), _new(kind)).SerializeToString()


def decode(kind: str, data: bytes) -> Json:
    """Parse a response."""
    message = _new(kind)
    message.ParseFromString(data)
    return json_format.MessageToDict(message, preserving_proto_field_name=True)


def _new(kind: str) -> Message:
    return message_factory.GetMessageClass(_pool().FindMessageTypeByName(kind))()


@cache
def _pool() -> descriptor_pool.DescriptorPool:
    file = FileDescriptorProto(name="etcd.proto", syntax="proto3")
    for name, values in _ENUMS.items():
        enum = file.enum_type.add(name=name)
        for position, value in enumerate(values):
            enum.value.add(name=value, number=position)
    for name, fields in _MESSAGES.items():
        file.message_type.add(name=name).field.extend(map(_field, fields.split()))
    pool = descriptor_pool.DescriptorPool()
    pool.AddSerializedFile(file.SerializeToString())
    return pool


def _field(description: str) -> Field:
    number, name, kind = description.removesuffix("*").split(":")
    label = Field.LABEL_REPEATED if description.endswith("*") else Field.LABEL_OPTIONAL
    field = Field(name=name, number=int(number), label=label)
    if kind.islower():
        field.type = Field.Type.Value(f"TYPE_{kind.upper()}")
    else:
        field.type = Field.TYPE_ENUM if kind in _ENUMS else Field.TYPE_MESSAGE
        field.type_name = f".{kind}"
    return field
